//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package datadir

// Locked always returns false, because this system has no flock.
func Locked(string) bool { return false }
