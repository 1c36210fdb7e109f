//go:build darwin || freebsd || linux

package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"syscall"
)

const readOnly = 1 // ST_RDONLY on Linux, MNT_RDONLY on the other systems

func fileSystemOf(dir string) (fileSystem, error) {
	var file syscall.Stat_t
	var system syscall.Statfs_t
	if err := cmp.Or(syscall.Stat(dir, &file), syscall.Statfs(dir, &system)); err != nil {
		return fileSystem{}, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	if system.Flags&readOnly != 0 {
		return fileSystem{}, &fs.PathError{Op: "statfs", Path: dir, Err: syscall.EROFS}
	}
	if system.Blocks == 0 { // ramfs and some FUSE file systems report no size
		return fileSystem{}, errors.ErrUnsupported
	}
	return fileSystem{device: uint64(file.Dev), free: int64(system.Bavail) * blockSize(&system)}, nil
}
