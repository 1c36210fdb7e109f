//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package manifest

// locked always returns false, because this system has no flock.
func locked(string) bool { return false }
