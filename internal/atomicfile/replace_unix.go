//go:build !windows

package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/google/renameio/v2"
)

// replace replaces the file atomically. renameio names its temporary file .NAME plus a number, and
// syncs it before the rename.
func replace(f file) error {
	pending, err := renameio.NewPendingFile(f.path,
		renameio.WithTempDir(filepath.Dir(f.path)), renameio.WithStaticPermissions(f.mode))
	if err != nil {
		return err
	}
	defer pending.Cleanup() //nolint:errcheck // a remaining temporary file is harmless
	if f.keep {
		if err := copyOwner(pending.File, f.old); err != nil {
			return err
		}
	}
	if _, err := pending.Write(f.data); err != nil {
		return err
	}
	return pending.CloseAtomicallyReplace()
}

// copyOwner gives f the owner and group of old. If the user is not in the group of its own file,
// the group's permissions are dropped, because they would apply to another group.
func copyOwner(f *os.File, old fs.FileInfo) error {
	stat, ok := old.Sys().(*syscall.Stat_t)
	if !ok {
		return errors.ErrUnsupported
	}
	err := f.Chown(int(stat.Uid), int(stat.Gid))
	if err != nil && ownedByUser(old) {
		return f.Chmod(old.Mode().Perm() &^ 0o070)
	}
	return err
}

// mayReplace checks the permission for the directory, and that the file is neither immutable nor
// mounted read-only. The file's own mode does not matter for a rename.
func mayReplace(path string) error {
	const write, search = 2, 1
	if err := syscall.Access(path, write); errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EROFS) {
		return err
	}
	return syscall.Access(filepath.Dir(path), write|search)
}

// ownedByUser reports whether the file belongs to the user that this process runs as.
func ownedByUser(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}
