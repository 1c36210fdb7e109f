package etcdtest

import (
	"os"
	"testing"
)

// enoughSpace is enough disk space for the servers of two test packages. Each server needs 130 MB
// for its WAL.
const enoughSpace = 12 << 30

// folder creates the directory for a cluster's data. /tmp is often small and in memory, so it uses
// /var/tmp if TMPDIR is unset, /tmp is small and /var/tmp has more space.
func folder(tb testing.TB) string {
	tb.Helper()
	const disk = "/var/tmp"
	room := free(os.TempDir())
	if os.Getenv("TMPDIR") != "" || room > enoughSpace || free(disk) <= room {
		return tb.TempDir()
	}
	dir, err := os.MkdirTemp(disk, "etcdtest") //nolint:usetesting // tb.TempDir would use the small default directory
	if err != nil {
		return tb.TempDir()
	}
	tb.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			tb.Errorf("etcdtest: remove the data directories: %v", err)
		}
	})
	return dir
}
