package datadir

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// Fstab is the path of the file that lists the mounts of a boot. Only tests change it.
var Fstab = "/etc/fstab"

const maxFstab = 1 << 20

// MissingMount returns a mount point that is unmounted now, and at which a boot mounts a disk over the data; "" if there is none.
func (d Dir) MissingMount() string {
	log, err := realPath(d.walDir())
	data, _ := realPath(d.Dir) // the log may be elsewhere
	all := mounts()
	if d.Dir == "" || err != nil || len(all) == 0 {
		return ""
	}
	for _, point := range bootMounts() {
		for _, path := range []string{data, log} {
			// A container can have only a mount inside that of its host.
			contains := func(m mount) bool { return within(m.point, point) && within(path, m.point) }
			if path != "" && within(path, point) && !slices.ContainsFunc(all, contains) {
				return point
			}
		}
	}
	return ""
}

// bootMounts returns the existing mount points that Fstab lists without the option noauto, except the root directory.
func bootMounts() (points []string) {
	table, _ := atomicfile.Read(Fstab, maxFstab) // a host without this file has no such mount
	for line := range strings.Lines(string(table)) {
		fields := append(strings.Fields(line), "") // the options are optional
		if len(fields) < 4 || strings.HasPrefix(fields[0], "#") || !filepath.IsAbs(fields[1]) || slices.Contains(strings.Split(fields[3], ","), "noauto") {
			continue
		}
		if point, err := realPath(mountEscapes.Replace(fields[1])); err == nil && point != "/" {
			points = append(points, point)
		}
	}
	return points
}
