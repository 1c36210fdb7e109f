//go:build darwin || freebsd

package datadir

import "syscall"

// blockSize returns the unit of the block counts.
func blockSize(system *syscall.Statfs_t) int64 { return int64(system.Bsize) }
