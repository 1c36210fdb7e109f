//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package manifest

// tryHookLock always succeeds, because this system has no flock.
func tryHookLock(string) (unlock func(), ok bool) { return func() {}, true }

// tryTemporaryLock always succeeds, and creates no file.
func tryTemporaryLock(string) (unlock func(), ok bool) { return func() {}, true }
