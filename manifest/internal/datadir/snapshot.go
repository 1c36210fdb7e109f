package datadir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"
	"time"
)

// abandonedAfter is the age at which a partial snapshot counts as the leftover of a killed server.
const abandonedAfter = 10 * time.Second

// SnapshotBytes returns the size of the snapshot that the server is receiving; 0 if there is none.
func (d Dir) SnapshotBytes(ctx context.Context) (int64, error) {
	entries, err := os.ReadDir(d.snapDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	var size int64
	newest := time.Now().Add(-abandonedAfter)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), "tmp") {
			continue
		}
		// etcd renames the file when it is complete, so it may be gone.
		if info, err := entry.Info(); err == nil && info.ModTime().After(newest) {
			size, newest = info.Size(), info.ModTime()
		}
	}
	return size, ctx.Err()
}
