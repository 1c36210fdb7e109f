package datadir

import (
	"os"
	"path/filepath"
	"strings"
)

var mountEscapes = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)

// isMountPoint reports whether Linux lists path as a mount point; false if that is unknown. Device
// numbers would miss a bind mount, and would include a btrfs subvolume, which can be renamed.
func isMountPoint(path string) bool {
	path, _ = filepath.Abs(path)
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return false
	}
	table, _ := os.ReadFile("/proc/self/mountinfo") // other systems lack this file
	for line := range strings.Lines(string(table)) {
		if fields := strings.Split(line, " "); len(fields) > 4 && fields[4] == mountEscapes.Replace(path) {
			return true
		}
	}
	return false
}
