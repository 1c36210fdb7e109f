//go:build !linux

package etcdtest

// free returns 0 on this system, so the default temporary directory is always used.
func free(string) uint64 { return 0 }
