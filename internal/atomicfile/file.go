// Package atomicfile writes files atomically. It replaces only regular files of the current user.
package atomicfile

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Reasons for refusing a path. Each is wrapped in an [fs.PathError].
var (
	ErrLink         = errors.New("refused: it is a symbolic link")
	ErrNotRegular   = errors.New("refused: it is not a regular file")
	ErrForeignOwner = errors.New("refused: it belongs to another user")
)

// Mode is the mode for files that contain paths of TLS keys or the saved state of a join.
const Mode fs.FileMode = 0o600

// Write stores data at path with the given mode, and reports whether the file changed. An identical
// file is left as it is.
//
// After a crash of the process or machine, path holds the complete old or new file. Write syncs a
// temporary dot-file in the same directory, renames it and syncs the directory. A killed call can
// leave that dot-file behind.
//
// Write refuses a symbolic link at path, and replaces only a regular file of the current user. The
// directory must exist. Every error is an [fs.PathError]. If changed is false, the old file is
// untouched; otherwise only the sync of the directory failed.
func Write(path string, data []byte, mode fs.FileMode) (changed bool, err error) {
	f := file{path, data, mode}
	same, err := f.upToDate()
	if err != nil {
		return false, err
	}
	if !same {
		if err := replace(f); err != nil {
			return false, withPath("write", path, err)
		}
	}
	// Sync even if the file is unchanged: an earlier call may have been killed before this point.
	return !same, SyncDir(filepath.Dir(path))
}

// file is the desired state of a path.
type file struct {
	path string
	data []byte
	mode fs.FileMode
}

// UpToDate reports whether the file already has this content and mode. It returns an error if Write
// would refuse the path.
func UpToDate(path string, data []byte, mode fs.FileMode) (bool, error) {
	return file{path, data, mode}.upToDate()
}

func (f file) upToDate() (bool, error) {
	info, err := Stat(f.path)
	if err != nil || info == nil {
		return false, err
	}
	if info.Mode().Perm() != f.mode || info.Size() != int64(len(f.data)) {
		return false, nil
	}
	old, err := os.ReadFile(f.path)
	return bytes.Equal(old, f.data), err
}

// Remove durably removes a file written by Write. It succeeds if the file is missing.
func Remove(path string) error {
	info, err := Stat(path)
	if err != nil || info == nil {
		return err
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Stat returns the file info of path, or nil if the file is missing. After an error, the caller
// must leave the path alone.
func Stat(path string) (fs.FileInfo, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return info, withPath("write", path, refuseInfo(info))
}

func refuseInfo(info fs.FileInfo) error {
	switch {
	case info.Mode()&fs.ModeSymlink != 0:
		return ErrLink
	case !info.Mode().IsRegular():
		return ErrNotRegular
	case !ownedByUser(info):
		return ErrForeignOwner
	default:
		return nil
	}
}

// SyncDir flushes the entries of dir to disk. It ignores EINVAL, which file systems return if they
// cannot sync directories.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // nothing was written to it
	if err := f.Sync(); err != nil && !errors.Is(err, syscall.EINVAL) {
		return err
	}
	return nil
}

// withPath attributes err to path, even if it occurred on the temporary file.
func withPath(op, path string, err error) error {
	var inner *fs.PathError
	if errors.As(err, &inner) {
		err = inner.Err
	}
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: path, Err: err}
}
