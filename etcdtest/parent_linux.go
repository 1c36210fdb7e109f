package etcdtest

import "syscall"

// dieWithParent makes the kernel kill the child when this process exits. This covers
// exits that skip the cleanups: a panic, a timeout of go test, and SIGKILL.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }
