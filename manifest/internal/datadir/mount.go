package datadir

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A mount is a line of Linux's mount table.
type mount struct {
	id, parent string
	device     string
	root       string // the directory of the device that appears at point
	point      string
	fileSystem string // its type
}

var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mounts returns the mounts that this process sees; none on other systems than Linux.
func mounts() (all []mount) {
	table, _ := os.ReadFile("/proc/self/mountinfo") // other systems lack this file
	for line := range strings.Lines(string(table)) {
		before, after, _ := strings.Cut(line, " - ")
		fileSystem, _, _ := strings.Cut(after, " ")
		if f := strings.Split(before, " "); len(f) > 4 {
			all = append(all, mount{
				id: f[0], parent: f[1], device: f[2], fileSystem: fileSystem,
				root: mountEscapes.Replace(f[3]), point: mountEscapes.Replace(f[4]),
			})
		}
	}
	return all
}

// bindsItself reports whether m shows the same directory that it covers, as systemd's mount for ReadWritePaths= does.
// It is false on Btrfs, because the mount of a nested subvolume looks the same.
func (m mount) bindsItself(all []mount) bool {
	return m.fileSystem != "btrfs" && slices.ContainsFunc(all, func(p mount) bool {
		covered := filepath.Join(p.root, strings.TrimPrefix(m.point, p.point))
		return p.id == m.parent && p.id != m.id && p.device == m.device && covered == m.root
	})
}

// mountWithin returns a mount point at or below dir; "" if Linux lists none. Device numbers would miss
// a bind mount, and would include a btrfs subvolume, which can be renamed.
func mountWithin(dir string) string {
	dir, err := realPath(dir)
	if err != nil {
		return ""
	}
	for _, m := range mounts() {
		if within(m.point, dir) {
			return m.point
		}
	}
	return ""
}

// realPath returns the absolute path of an existing file, without symbolic links.
func realPath(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}
