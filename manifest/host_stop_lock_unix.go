//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package manifest

import (
	"errors"
	"os"
	"syscall"
)

// openForLock opens a file without following a link or waiting for a pipe.
const openForLock = os.O_RDONLY | syscall.O_NOFOLLOW | syscall.O_NONBLOCK

// tryHookLock locks the file at path. ok is false if another hook holds the lock, or has replaced the file
// since it was opened. If the file cannot be opened, tryHookLock succeeds without a lock.
func tryHookLock(path string) (unlock func(), ok bool) {
	f, err := os.OpenFile(path, openForLock, 0)
	if err != nil {
		return func() {}, true
	}
	return tryFlock(f)
}

// tryTemporaryLock is like tryHookLock for a file that exists only while it is locked, or after a crash.
// If the file cannot be created, it succeeds without a lock.
func tryTemporaryLock(path string) (unlock func(), ok bool) {
	f, err := os.OpenFile(path, openForLock|os.O_CREATE, fileMode)
	if err != nil {
		return func() {}, true
	}
	release, ok := tryFlock(f)
	if !ok {
		return nil, false
	}
	return func() {
		_ = os.Remove(path) // before the release, because the file may belong to the next call afterwards
		release()
	}, true
}

// tryFlock locks f. It closes f instead if the file is locked, or is no longer at its path.
func tryFlock(f *os.File) (unlock func(), ok bool) {
	unlock = func() { _ = f.Close() }
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	busy := errors.Is(err, syscall.EWOULDBLOCK)
	opened, _ := f.Stat()
	current, _ := os.Lstat(f.Name())
	if busy || !os.SameFile(opened, current) {
		unlock()
		return nil, false
	}
	return unlock, true
}
