package manifest

import (
	"cmp"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// maxMountText limits the total length of a unit's mount targets, because each part of each target is looked up.
const maxMountText = 16 << 10

var bindOptions = []string{"BindPaths", "BindReadOnlyPaths"}

// findView returns the file system that the unit's options give to etcd. See systemd.exec(5).
func (u *unitScan) findView() *unitView {
	temporary := u.temporaryMounts()
	mounts := slices.Concat(u.rootMounts(), temporary, u.bindMounts(temporary), u.imageMounts())
	if len(mounts) == 0 && !u.isOn("DynamicUser") {
		return nil
	}
	dirs, links := u.serviceDirMounts(mounts)
	all := slices.Concat(mounts, dirs)
	length := 0
	for _, m := range all {
		length += len(m.target)
		if length > maxMountText {
			return u.unknownView(m.option)
		}
	}
	v := &unitView{root: u.root, links: links}
	if u.isPrivileged() { // systemd's release decides which of these mounts apply
		for i, m := range mounts {
			if !v.sameOnHost(m.source, m.target) {
				all[i].source = ""
			}
		}
	}
	v.mount(withoutOverridden(all))
	return v
}

// isPrivileged reports whether ExecStart= has the prefix +.
func (u *unitScan) isPrivileged() bool {
	return strings.Contains(commandPrefix(u.options["ExecStart"][0].words[0]), "+")
}

// withoutOverridden omits each temporary file system that has the target of another kind of mount, like systemd.
func withoutOverridden(mounts []unitMount) []unitMount {
	taken := map[string]bool{}
	for _, m := range mounts {
		if !m.temporary {
			taken[m.target] = true
		}
	}
	return slices.DeleteFunc(mounts, func(m unitMount) bool { return m.temporary && taken[m.target] })
}

// unknownView returns a view in which option hides all of the host's paths.
func (u *unitScan) unknownView(option string) *unitView {
	return &unitView{root: u.root, mounts: []unitMount{{option: option, target: "/"}}}
}

// ownRoot returns the image or directory that replaces the host's root directory; "" if there is none.
func (u *unitScan) ownRoot() string {
	root := cmp.Or(u.last("RootImage").text, u.last("RootDirectory").text)
	return only(root != "/", root)
}

// checkHostRoot refuses a unit with a root directory of its own, which a Spec cannot describe.
func (u *unitScan) checkHostRoot() error {
	if root := u.ownRoot(); root != "" {
		return fault(0, "runs etcd with the root directory %s, so its paths differ from the host's: write the Spec by hand", root)
	}
	return nil
}

func (u *unitScan) rootMounts() []unitMount {
	const option = "RootDirectory"
	switch dir := u.last(option); {
	case u.ownRoot() == "":
		return nil
	case u.isOn("RootEphemeral"):
		return temporaryAt("RootEphemeral", "/")
	case u.options["RootImage"] != nil:
		return []unitMount{{option: "RootImage", target: "/"}}
	case strings.Contains(dir.text+"/", ".v/"): // systemd selects a version
		return []unitMount{{option: option, target: "/"}}
	default: // many options imply new file systems at /dev and /run
		return append(temporaryAt(option, "/dev", "/run"), unitMount{option: option, target: "/", source: knownPath(dir)})
	}
}

// bindMounts reads the entries [-]SOURCE[:TARGET[:OPTIONS]] of bindOptions.
func (u *unitScan) bindMounts(temporary []unitMount) (mounts []unitMount) {
	hostRoot, sources := u.ownRoot() == "", u.optionalSources(temporary)
	for _, option := range bindOptions {
		for _, fields := range u.mountEntries(option) {
			text, optional := strings.CutPrefix(fields[0], "-")
			source := u.mountPath(text)
			target := source
			if len(fields) > 1 {
				target = u.mountPath(fields[1])
			}
			invalid := !source.dynamic && !path.IsAbs(source.text)
			keepsPath := hostRoot && source.text == target.text
			if invalid || source.dynamic && keepsPath {
				continue
			}
			onHost, mounted := knownPath(source), true
			if optional {
				onHost, mounted = sources.atStart(onHost, knownPath(target))
			}
			if mounted {
				mounts = append(mounts, mountAt(unitMount{option: option, source: onHost}, target)...)
			}
		}
	}
	return mounts
}

// imageMounts reads the entries [-]IMAGE:TARGET[:OPTIONS] of MountImages=.
func (u *unitScan) imageMounts() (mounts []unitMount) {
	const option = "MountImages"
	sources := u.optionalSources(nil)
	for _, fields := range u.mountEntries(option) {
		if len(fields) < 2 {
			continue
		}
		target, mounted := u.mountPath(fields[1]), true
		if image, optional := strings.CutPrefix(fields[0], "-"); optional {
			_, mounted = sources.atStart(knownPath(u.mountPath(image)), knownPath(target))
		}
		if mounted {
			mounts = append(mounts, mountAt(unitMount{option: option}, target)...)
		}
	}
	return mounts
}

// temporaryMounts returns the file systems that are empty at each start.
func (u *unitScan) temporaryMounts() (mounts []unitMount) {
	for _, fields := range u.mountEntries("TemporaryFileSystem") {
		readOnly := len(fields) > 1 && slices.Contains(strings.Split(fields[1], ","), "ro")
		m := unitMount{option: "TemporaryFileSystem", temporary: true, readOnly: readOnly}
		mounts = append(mounts, mountAt(m, u.mountPath(fields[0]))...)
	}
	if u.isPrivileged() { // the prefix turns off the remaining options
		return mounts
	}
	if u.last("ProtectHome").text == "tmpfs" {
		for _, target := range []string{"/home", "/root", "/run/user"} {
			mounts = append(mounts, unitMount{option: "ProtectHome", target: target, temporary: true, readOnly: true})
		}
	}
	kept := u.pathsWithAccessRule()
	mounts = slices.DeleteFunc(mounts, func(m unitMount) bool { return m.temporary && kept[m.target] })
	for _, option := range filter([]string{"PrivateTmp", "DynamicUser"}, u.isOn) {
		mounts = append(mounts, temporaryAt(option, "/tmp", "/var/tmp")...)
	}
	return mounts
}

// pathsWithAccessRule returns the paths of ReadWritePaths= and similar options. systemd omits a tmpfs at exactly such a path.
func (u *unitScan) pathsWithAccessRule() map[string]bool {
	paths, hostRoot := map[string]bool{}, u.ownRoot() == ""
	for _, option := range []string{"ReadWritePaths", "ReadOnlyPaths", "ReadWriteDirectories", "ReadOnlyDirectories"} {
		for _, text := range u.texts(option) {
			name, inOwnRoot := strings.CutPrefix(strings.TrimPrefix(text, "-"), "+")
			if hostRoot || inOwnRoot {
				paths[knownPath(u.mountPath(name))] = true
			}
		}
	}
	return paths
}

// serviceDirMounts returns the directories of StateDirectory= and similar options, and the links to them.
// systemd takes them from the host even inside another mount, unless that mount binds exactly this directory.
func (u *unitScan) serviceDirMounts(others []unitMount) (mounts []unitMount, links map[string]string) {
	if isUserUnit(u.unit.entry) {
		return nil, nil
	}
	bound, hostRoot := map[string]bool{}, u.ownRoot() == ""
	for _, m := range others {
		if m.source != "" {
			bound[m.target] = true
		}
	}
	for _, d := range serviceDirs {
		isPrivate := u.usesPrivateDir(d.option)
		for _, fields := range u.mountEntries(d.option) {
			dir := u.mountPath(path.Join(d.parent, fields[0]))
			if dir.dynamic && hostRoot {
				continue
			}
			source := knownPath(dir)
			if len(fields) > 1 && fields[1] != "" && source != "" {
				links = withEntry(links, knownPath(u.mountPath(path.Join(d.parent, fields[1]))), source)
			}
			if isPrivate && source != "" {
				private := path.Join(d.parent, "private", strings.TrimPrefix(source, d.parent))
				if hostRoot {
					links = withEntry(links, source, private)
					dir.text = private
				}
				if !u.exists(source) && u.exists(private) { // only the next start restores the link
					source = private
				}
			}
			if !bound[dir.text] {
				mounts = append(mounts, mountAt(unitMount{option: d.option, source: source}, dir)...)
			}
		}
	}
	return mounts, links
}

// usesPrivateDir reports whether systemd keeps the directories of an option in the subdirectory "private", and links to them.
func (u *unitScan) usesPrivateDir(option string) bool {
	const preserve = "RuntimeDirectoryPreserve"
	removedAtStop := option == "RuntimeDirectory" && !u.isOn(preserve) && u.last(preserve).text != "restart"
	return u.isOn("DynamicUser") && option != "ConfigurationDirectory" && !removedAtStop
}

func (u *unitScan) exists(file string) bool {
	_, err := fs.Lstat(u.root, inRoot(file))
	return err == nil
}

// isOn reports whether a boolean option is true. systemd ignores invalid values.
func (u *unitScan) isOn(option string) bool {
	for _, o := range slices.Backward(u.options[option]) {
		switch strings.ToLower(o.value) {
		case "1", "y", "yes", "t", "true", "on", "disconnected": // the last value is a mode of PrivateTmp=
			return true
		case "0", "n", "no", "f", "false", "off":
			return false
		}
	}
	return false
}

func temporaryAt(option string, targets ...string) []unitMount {
	return mapped(targets, func(target string) unitMount { return unitMount{option: option, target: target, temporary: true} })
}

// mountAt returns m with its target; nil if systemd ignores it. A target with an unknown specifier
// may be anywhere in the directory before that specifier.
func mountAt(m unitMount, target word) []unitMount {
	if target.dynamic {
		before, _, _ := strings.Cut(target.text, "%")
		return []unitMount{{option: m.option, target: path.Dir("/" + before)}}
	}
	m.target = knownPath(target)
	if m.target == "" {
		return nil
	}
	return []unitMount{m}
}

// knownPath returns the clean path in w; "" if it is invalid, or if only systemd can expand it.
func knownPath(w word) string {
	return only(!w.dynamic && path.IsAbs(w.text) && len(w.text) <= maxPath, path.Clean(w.text))
}

// mountEntries returns the entries of all assignments of an option, each split into its fields.
func (u *unitScan) mountEntries(option string) (entries [][]string) {
	for _, o := range u.options[option] {
		spans, _ := unitWords(o.value)
		for _, s := range spans {
			entries = append(entries, colonFields(o.value[s.from:s.to]))
		}
	}
	return entries
}

// colonFields returns the first two fields of an entry. Quotes and a backslash protect a colon.
func colonFields(entry string) (fields []string) {
	var field []byte
	var quote byte
	for i := 0; i < len(entry); i++ {
		switch c := entry[i]; {
		case c == '\\' && i+1 < len(entry):
			i++
			field = append(field, entry[i])
		case c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote != 0 || c != ':':
			field = append(field, c)
		case len(fields) == 0:
			fields, field = []string{string(field)}, nil
		default:
			return append(fields, string(field))
		}
	}
	return append(fields, string(field))
}
