//go:build !linux

package etcdtest

// stopped always returns true, because the check needs Linux.
func stopped(int) bool { return true }
