package manifest

import (
	"io/fs"
	"path"
	"slices"
)

// startsOtherUnit reports whether the start of the unit may also start a unit that can provide one of
// the files. A target does not count, because almost every service depends on one.
func (u *unitScan) startsOtherUnit(files []string) bool {
	var names, mountPoints []string
	for _, file := range append([]string{u.unit.file}, u.unit.dropIns(u.root)...) {
		options, err := parseSection(readText(u.root, file), "[Unit]")
		if err != nil {
			return true
		}
		for _, o := range options { // an empty value does not reset a dependency
			switch o.name {
			case "Requires", "Wants", "BindsTo", "Upholds":
				names = append(names, o.texts()...)
			case "RequiresMountsFor", "WantsMountsFor":
				mountPoints = append(mountPoints, o.texts()...)
			}
		}
	}
	for _, suffix := range []string{".requires", ".wants", ".upholds"} { // from RequiredBy= and similar options of other units
		for _, dir := range u.unit.dirs(suffix) {
			links, _ := fs.ReadDir(u.root, dir) // most of these directories do not exist
			names = append(names, mapped(links, fs.DirEntry.Name)...)
		}
	}
	holdsFile := func(dir string) bool {
		dir = knownPath(u.expand(word{text: dir}, false))
		return slices.ContainsFunc(files, func(file string) bool { return below(file, dir) })
	}
	mayWrite := func(name string) bool { return path.Ext(name) != ".target" }
	return slices.ContainsFunc(names, mayWrite) || slices.ContainsFunc(mountPoints, holdsFile)
}
