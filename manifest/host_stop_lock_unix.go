//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package manifest

import (
	"errors"
	"os"
	"syscall"
)

// tryHookLock locks the file at path. ok is false if another hook holds the lock, or has
// replaced the file since it was opened.
func tryHookLock(path string) (unlock func(), ok bool) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return func() {}, true
	}
	unlock = func() { _ = f.Close() }
	busy := errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
	opened, _ := f.Stat()
	current, _ := os.Lstat(path)
	if busy || !os.SameFile(opened, current) {
		unlock()
		return nil, false
	}
	return unlock, true
}
