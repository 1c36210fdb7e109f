package manifest

import (
	"cmp"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// unitDirs is systemd's search path for units and drop-ins, highest priority first.
var unitDirs = strings.Fields(`etc/systemd/system.control run/systemd/system.control run/systemd/transient
	run/systemd/generator.early etc/systemd/system etc/systemd/system.attached run/systemd/system
	run/systemd/system.attached run/systemd/generator usr/local/lib/systemd/system lib/systemd/system
	usr/lib/systemd/system run/systemd/generator.late`)

// maxLinks limits a chain of symbolic links or aliases, as Linux does.
const maxLinks = 40

// maxUnitName is systemd's limit for the name of a unit. Each dash in a name adds directories for drop-ins.
const maxUnitName = 255

// An installedUnit is a service as systemd finds it. Its paths have no leading slash.
type installedUnit struct {
	entry   string   // the file or link with the unit's main name
	file    string   // the file with the unit's text
	aliases []string // the unit's other names
	mask    string   // the file that masks the unit; "" if there is none
	rival   string   // for a file outside the search path, the unit that has its name; "" if there is none

	uncertain []string // the drop-ins that may apply once the unit is enabled
}

// standalone returns the unit at file, without the effects of the search path.
func standalone(file string) installedUnit { return installedUnit{entry: file, file: file} }

func (u installedUnit) name() string { return path.Base(u.entry) }

// isUserUnit reports whether file belongs to a user's systemd, which has other directories.
func isUserUnit(file string) bool { return strings.Contains(file, "systemd/user/") }

// findUnit returns the unit that systemd loads under the name of file. A file outside the search
// path is kept unless it is linked, because it may be a draft or belong to another host.
func findUnit(root fs.FS, file string) installedUnit {
	if isUserUnit(file) {
		return standalone(file)
	}
	s := newUnitSearch(root, file)
	u := s.lookUp(path.Base(file), maxLinks)
	switch target := realPath(root, file); {
	case u.entry == "":
		u.entry, u.file = file, file
	case s.covers(file) || s.covers(target) || realPath(root, u.file) == target:
		u.aliases = s.aliasesOf(u)
	default:
		u.rival, u.entry, u.file = u.entry, file, file
	}
	return u
}

// A unitSearch looks up units in systemd's search path.
type unitSearch struct {
	root     fs.FS
	realDirs []string // unitDirs without symbolic links
	named    string   // the caller's unit file, which may not be written yet
	namedDir string   // the directory of that file, without symbolic links
}

func newUnitSearch(root fs.FS, named string) unitSearch {
	realDirs := mapped(unitDirs, func(dir string) string { return realPath(root, dir) })
	return unitSearch{root, realDirs, named, realPath(root, path.Dir(named))}
}

// covers reports whether file is directly in the search path.
func (s unitSearch) covers(file string) bool {
	return slices.Contains(s.realDirs, realPath(s.root, path.Dir(file)))
}

// lookUp returns the unit with this name or alias; its entry is "" if there is none. It reads past
// a mask, so that the settings of a masked unit are known.
func (s unitSearch) lookUp(name string, links int) (u installedUnit) {
	for i, dir := range unitDirs {
		entry := path.Join(dir, name)
		isNamed := name == path.Base(s.named) && s.realDirs[i] == s.namedDir
		if isNamed {
			entry = s.named
		}
		if _, err := fs.Lstat(s.root, entry); err != nil && !isNamed {
			continue
		}
		switch target := linkTarget(s.root, entry); {
		case isMask(s.root, entry):
			u.mask = cmp.Or(u.mask, entry)
		case target == "" || strings.HasSuffix(target, "@.service"): // an instance keeps its name
			return installedUnit{entry: entry, file: entry, mask: u.mask}
		case !s.covers(target): // made by "systemctl link"
			return installedUnit{entry: entry, file: realPath(s.root, entry), mask: u.mask}
		case path.Base(target) != name && links > 0: // systemd resolves an alias by the name of its target
			main := s.lookUp(path.Base(target), links-1)
			main.mask = cmp.Or(u.mask, main.mask)
			return main
		}
	}
	return u
}

// aliasesOf returns the other names under which the search path has u.
func (s unitSearch) aliasesOf(u installedUnit) (aliases []string) {
	for _, dir := range unique(s.realDirs) {
		list, _ := fs.ReadDir(s.root, dir) // most of these directories do not exist
		for _, f := range list {
			if name := f.Name(); f.Type() == fs.ModeSymlink && path.Ext(name) == ".service" && name != u.name() && s.lookUp(name, maxLinks).entry == u.entry {
				aliases = append(aliases, name)
			}
		}
	}
	return unique(aliases)
}

// enabled returns u with the aliases that "systemctl enable" adds. For a linked unit, systemd 252
// creates separate units instead, so the drop-ins of these names are only recorded as uncertain.
func (u installedUnit) enabled(root fs.FS) installedUnit {
	s, aliased := newUnitSearch(root, u.entry), u
	free := filter(u.installAliases(root), func(name string) bool { return s.lookUp(name, maxLinks).entry == "" })
	if aliased.aliases = unique(slices.Concat(u.aliases, free)); len(free) == 0 || s.covers(u.file) {
		return aliased
	}
	certain := u.dropIns(root)
	u.uncertain = filter(aliased.dropIns(root), func(file string) bool { return !slices.Contains(certain, file) })
	return u
}

// installAliases returns the names in Alias= of the section [Install].
func (u installedUnit) installAliases(root fs.FS) (names []string) {
	options, _ := parseSection(readText(root, u.file), "[Install]") // reading the unit reports a fault
	for _, o := range filter(options, func(o unitOption) bool { return o.name == "Alias" }) {
		if names = append(names, o.texts()...); o.value == "" {
			names = nil
		}
	}
	return filter(names, func(name string) bool { return !strings.Contains(name, "/") && len(name) <= maxUnitName })
}

// dropIns returns the drop-ins of a unit, sorted by file name. If two have the same name, the main
// name has priority over an alias. Then the directory's priority decides, then the more specific
// unit name. service.d has the lowest priority.
func (u installedUnit) dropIns(root fs.FS) []string { return confFiles(root, u.dirs(".d")) }

// dirs returns the directories with this suffix that extend the unit, highest priority first.
func (u installedUnit) dirs(suffix string) []string {
	parents := append(slices.Clone(unitDirs), path.Dir(u.entry))
	var dirs []string
	for _, name := range slices.Concat([]string{u.name()}, u.aliases, []string{"service"}) {
		for _, parent := range parents {
			dirs = append(dirs, mapped(dropInNames(name), func(name string) string { return path.Join(parent, name+suffix) })...)
		}
	}
	return dirs
}

// dropInNames returns the unit names whose drop-ins apply to a unit, the most specific one first.
func dropInNames(unit string) []string {
	names := []string{unit}
	prefix, instance, isInstance := strings.Cut(strings.TrimSuffix(unit, ".service"), "@")
	if isInstance {
		names = append(names, prefix+"@.service")
	}
	for i := strings.LastIndexByte(prefix, '-'); i > 0; i = strings.LastIndexByte(prefix[:i], '-') {
		if names = append(names, prefix[:i+1]+".service"); isInstance {
			names = append(names, prefix[:i+1]+"@"+instance+".service", prefix[:i+1]+"@.service")
		}
	}
	return names
}

// confFiles returns the *.conf files of dirs, sorted by name. Of two files with one name, it
// returns the one in the earlier directory.
func confFiles(root fs.FS, dirs []string) []string {
	files := map[string]string{}
	for _, dir := range dirs {
		list, _ := fs.ReadDir(root, dir) // most of these directories do not exist
		for _, f := range list {
			if name := f.Name(); path.Ext(name) == ".conf" && name[0] != '.' && files[name] == "" {
				files[name] = path.Join(dir, name)
			}
		}
	}
	return mapped(slices.Sorted(maps.Keys(files)), func(name string) string { return files[name] })
}

// isMask reports whether file is empty or leads to /dev/null.
func isMask(root fs.FS, file string) bool {
	target := realPath(root, file)
	info, err := fs.Lstat(root, target)
	return target == "dev/null" || err == nil && info.Mode().IsRegular() && info.Size() == 0
}

// linkTarget returns the path in root that a symbolic link names; "" for any other file.
func linkTarget(root fs.FS, link string) string {
	target, err := fs.ReadLink(root, link)
	if err == nil && !path.IsAbs(target) {
		target = path.Join(realPath(root, path.Dir(link)), target)
	}
	return only(err == nil, inRoot(target))
}

// realPath resolves the symbolic links in a path of root. The file may be missing.
func realPath(root fs.FS, file string) string {
	return followLinks(file, func(name string) (string, error) { return fs.ReadLink(root, name) })
}

// followLinks is realPath for the links that readLink reads.
func followLinks(file string, readLink func(name string) (string, error)) (resolved string) {
	rest := strings.Split(file, "/")
	for links := 0; len(rest) > 0; {
		next := inRoot(path.Join(resolved, rest[0]))
		target, err := readLink(next)
		if rest = rest[1:]; err != nil || links == maxLinks {
			resolved = next
			continue
		}
		resolved = only(!path.IsAbs(target), resolved)
		rest, links = append(strings.Split(target, "/"), rest...), links+1
	}
	return resolved
}
