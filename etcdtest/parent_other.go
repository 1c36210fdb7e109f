//go:build !linux

package etcdtest

import "syscall"

// dieWithParent does nothing, because it needs Linux. On this system, servers keep
// running if the test process is killed.
func dieWithParent(*syscall.SysProcAttr) {}
