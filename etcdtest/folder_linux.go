package etcdtest

import "syscall"

// free returns the available bytes in dir, or 0 if dir does not exist.
func free(dir string) uint64 {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err != nil {
		return 0
	}
	return fs.Bavail * uint64(fs.Bsize)
}
