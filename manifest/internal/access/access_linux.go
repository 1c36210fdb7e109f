package access

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// The permissions, as they appear in the bits for other users.
const (
	read   fs.FileMode = 0o4
	search fs.FileMode = 0o1
)

// obeysMode lists the file systems on which the kernel decides by the mode. An NFS or FUSE server can have other rules.
var obeysMode = []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC}

// CheckRead returns an error if a process of the user uid certainly cannot read the file, unless it has capabilities.
// It returns nil if this program cannot inspect the file.
func CheckRead(file string, uid int) error {
	path, err := filepath.EvalSymlinks(file)
	if err != nil || uid == 0 {
		return nil //nolint:nilerr // that error is no evidence about the other user
	}
	for need := read; path != filepath.Dir(path); path, need = filepath.Dir(path), search {
		if err := checkMode(path, uid, need); err != nil {
			return err
		}
	}
	return nil
}

// checkMode assumes that the user is in the file's group. The group's bits also limit each entry of an ACL.
func checkMode(path string, uid int, need fs.FileMode) error {
	var stat syscall.Stat_t
	var system syscall.Statfs_t
	if syscall.Stat(path, &stat) != nil || syscall.Statfs(path, &system) != nil || !slices.Contains(obeysMode, uint32(system.Type)) {
		return nil //nolint:nilerr // an unknown mode is no evidence
	}
	mode, allowing := fs.FileMode(stat.Mode).Perm(), need<<3|need
	if int(stat.Uid) == uid {
		allowing = need << 6
	}
	if mode&allowing != 0 {
		return nil
	}
	return fmt.Errorf("%s has the owner %d and the mode %04o", path, stat.Uid, uint32(mode))
}

// MayGainRights reports whether a program can get more rights than the user that starts it. It is true for a missing program.
func MayGainRights(program string) bool {
	info, err := os.Stat(program)
	size, _ := syscall.Getxattr(program, "security.capability", nil) // most files have none
	return err != nil || info.Mode()&fs.ModeSetuid != 0 || size > 0
}
