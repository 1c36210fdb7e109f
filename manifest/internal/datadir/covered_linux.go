package datadir

import (
	"os"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// withoutMounts returns a path that shows dir without the mounts inside it; "" if Linux may refuse that. It clones
// the mount of dir without attaching it, so no other process sees a change.
func withoutMounts(dir string) (path string, release func()) {
	runtime.LockOSThread() // each thread has its own capabilities and filters
	defer runtime.UnlockOSThread()
	status, _ := os.ReadFile("/proc/thread-self/status") // an unreadable file shows no capability
	if !mayCloneMount(string(status)) {
		return "", nil
	}
	fd, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return "", nil
	}
	return "/proc/self/fd/" + strconv.Itoa(fd), func() { _ = unix.Close(fd) } // it was not opened for writing
}

// mayCloneMount reports whether the thread with this status in /proc has CAP_SYS_ADMIN and no seccomp filter. A thread
// cannot read its filter, and systemd's SystemCallFilter=@system-service kills a program that calls open_tree.
func mayCloneMount(status string) bool {
	capable := false
	for line := range strings.Lines(status) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), ":\t"); name {
		case "CapEff":
			capabilities, err := strconv.ParseUint(value, 16, 64)
			capable = err == nil && capabilities&(1<<unix.CAP_SYS_ADMIN) != 0
		case "Seccomp": // a kernel without seccomp omits this line
			if value != "0" {
				return false
			}
		}
	}
	return capable
}
