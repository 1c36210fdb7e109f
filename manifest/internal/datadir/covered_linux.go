package datadir

import (
	"strconv"

	"golang.org/x/sys/unix"
)

// withoutMounts returns a path that shows dir without the mounts inside it; "" if Linux refuses that. It clones
// the mount of dir without attaching it, so no other process sees a change.
func withoutMounts(dir string) (path string, release func()) {
	fd, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return "", nil
	}
	return "/proc/self/fd/" + strconv.Itoa(fd), func() { _ = unix.Close(fd) } // it was not opened for writing
}
