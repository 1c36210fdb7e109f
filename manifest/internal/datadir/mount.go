package datadir

import (
	"os"
	"path/filepath"
	"strings"
)

var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mountWithin returns a mount point at or below dir; "" if Linux lists none. Device numbers would miss
// a bind mount, and would include a btrfs subvolume, which can be renamed.
func mountWithin(dir string) string {
	dir, _ = filepath.Abs(dir)
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return ""
	}
	table, _ := os.ReadFile("/proc/self/mountinfo") // other systems lack this file
	for line := range strings.Lines(string(table)) {
		if fields := strings.Split(line, " "); len(fields) > 4 && within(mountEscapes.Replace(fields[4]), dir) {
			return mountEscapes.Replace(fields[4])
		}
	}
	return ""
}
