//go:build !windows

package atomicfile

import (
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
	if _, err := pending.Write(f.data); err != nil {
		return err
	}
	return pending.CloseAtomicallyReplace()
}

// ownedByUser reports whether the file belongs to the user that this process runs as.
func ownedByUser(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}
