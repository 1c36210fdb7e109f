package manifest

import (
	"cmp"
	"errors"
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
	mounts := slices.Concat(u.rootMounts(), u.bindMounts(), u.privateMounts())
	if len(mounts) == 0 {
		return nil
	}
	mounts = append(mounts, u.serviceDirMounts(mounts)...)
	// With the prefix +, systemd's release decides which of the options apply.
	privileged := strings.Contains(commandPrefix(u.options["ExecStart"][0].words[0]), "+")
	length := 0
	for i, m := range mounts {
		if privileged && m.source != m.target {
			mounts[i].source = ""
		}
		length += len(m.target)
		if length > maxMountText {
			return u.unknownView(m.option)
		}
	}
	return newUnitView(u.root, mounts)
}

// unknownView returns a view in which option hides all of the host's paths.
func (u *unitScan) unknownView(option string) *unitView {
	return newUnitView(u.root, []unitMount{{option: option, target: "/"}})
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
	case u.options["RootImage"] != nil:
		return []unitMount{{option: "RootImage", target: "/"}}
	case u.isOn("RootEphemeral") || strings.Contains(dir.text+"/", ".v/"): // systemd uses a copy, or selects a version
		return []unitMount{{option: option, target: "/"}}
	default: // many options imply new file systems at /dev and /run
		return append(hiddenBy(option, "/dev", "/run"), unitMount{option, "/", knownPath(dir)})
	}
}

// bindMounts reads the entries [-]SOURCE[:TARGET[:OPTIONS]] of bindOptions.
func (u *unitScan) bindMounts() (mounts []unitMount) {
	hostRoot, preparesStart := u.ownRoot() == "", u.options["ExecStartPre"] != nil
	for _, option := range bindOptions {
		for _, fields := range u.mountEntries(option) {
			text, optional := strings.CutPrefix(fields[0], "-")
			source := u.expand(word{text: text}, false)
			target := source
			if len(fields) > 1 {
				target = u.expand(word{text: fields[1]}, false)
			}
			invalid := !source.dynamic && !path.IsAbs(source.text)
			keepsPath := hostRoot && source.text == target.text
			if invalid || source.dynamic && keepsPath {
				continue
			}
			onHost := knownPath(source)
			if optional && onHost != "" {
				_, err := fs.Stat(u.root, cmp.Or(inRoot(onHost), "."))
				skipped := errors.Is(err, fs.ErrNotExist) && !preparesStart // ExecStartPre= may create the source
				if skipped || err != nil && keepsPath {
					continue
				}
				onHost = only(err == nil, onHost)
			}
			mounts = append(mounts, mountAt(option, target, onHost)...)
		}
	}
	return mounts
}

// privateMounts returns the file systems that have no fixed path on the host.
func (u *unitScan) privateMounts() (mounts []unitMount) {
	for _, option := range filter([]string{"PrivateTmp", "DynamicUser"}, u.isOn) {
		mounts = append(mounts, hiddenBy(option, "/tmp", "/var/tmp")...)
	}
	if u.last("ProtectHome").text == "tmpfs" {
		mounts = append(mounts, hiddenBy("ProtectHome", "/home", "/root", "/run/user")...)
	}
	for _, fields := range u.mountEntries("TemporaryFileSystem") {
		mounts = append(mounts, mountAt("TemporaryFileSystem", u.expand(word{text: fields[0]}, false), "")...)
	}
	for _, fields := range u.mountEntries("MountImages") {
		if len(fields) > 1 {
			mounts = append(mounts, mountAt("MountImages", u.expand(word{text: fields[1]}, false), "")...)
		}
	}
	return mounts
}

// serviceDirMounts returns the directories of StateDirectory= and similar options. systemd takes them
// from the host even inside another mount, unless that mount binds exactly this directory.
func (u *unitScan) serviceDirMounts(others []unitMount) (mounts []unitMount) {
	if isUserUnit(u.unit.entry) {
		return nil
	}
	bound, dynamicUser, hostRoot := map[string]bool{}, u.isOn("DynamicUser"), u.ownRoot() == ""
	for _, m := range others {
		bound[m.target] = m.source != "" && !dynamicUser
	}
	for _, d := range serviceDirs {
		for _, fields := range u.mountEntries(d.option) {
			dir := u.expand(word{text: path.Join(d.parent, fields[0])}, false)
			if bound[dir.text] || dir.dynamic && hostRoot {
				continue
			}
			source := knownPath(dir)
			// With DynamicUser=, the directory is a link to this path, and systemd restores a missing link.
			private := path.Join(d.parent, "private", strings.TrimPrefix(dir.text, d.parent))
			if dynamicUser && !u.exists(dir.text) && u.exists(private) {
				source = private
			}
			mounts = append(mounts, mountAt(d.option, dir, source)...)
			if len(fields) > 1 && fields[1] != "" { // a symbolic link to the directory
				mounts = append(mounts, mountAt(d.option, u.expand(word{text: path.Join(d.parent, fields[1])}, false), source)...)
			}
		}
	}
	return mounts
}

func (u *unitScan) exists(file string) bool {
	_, err := fs.Lstat(u.root, inRoot(file))
	return err == nil
}

// isOn reports whether an option is set to a value other than false.
func (u *unitScan) isOn(option string) bool {
	return !slices.Contains([]string{"", "0", "n", "no", "f", "false", "off"}, strings.ToLower(u.last(option).text))
}

func hiddenBy(option string, targets ...string) []unitMount {
	return mapped(targets, func(target string) unitMount { return unitMount{option: option, target: target} })
}

// mountAt returns the mount at target; nil if systemd ignores it. A target with an unknown specifier
// may be anywhere in the directory before the first specifier.
func mountAt(option string, target word, source string) []unitMount {
	if target.dynamic {
		before, _, _ := strings.Cut(target.text, "%")
		return hiddenBy(option, path.Dir("/"+before))
	}
	if at := knownPath(target); at != "" {
		return []unitMount{{option, at, source}}
	}
	return nil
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
