package datadir

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
)

// fileSystem describes the file system of a directory.
type fileSystem struct {
	device uint64
	free   int64 // bytes that an unprivileged user can write
}

// FreeSpace returns the free bytes for the database and for the log. log is -1 if both share a file system.
func (d Dir) FreeSpace(ctx context.Context) (data, log int64, err error) {
	ofData, dataErr := nearestFileSystem(d.Dir)
	ofLog, logErr := nearestFileSystem(cmp.Or(d.WALDir, d.Dir))
	if err := cmp.Or(ctx.Err(), dataErr, logErr); err != nil {
		return 0, 0, err
	}
	if ofLog.device == ofData.device {
		return ofData.free, -1, nil
	}
	return ofData.free, ofLog.free, nil
}

// nearestFileSystem returns the file system on which dir is, or on which etcd would create it.
func nearestFileSystem(dir string) (fileSystem, error) {
	found, err := fileSystemOf(dir)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		return nearestFileSystem(parent)
	}
	return found, err
}
