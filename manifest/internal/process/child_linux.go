package process

import "syscall"

// childAttributes puts the child in a separate process group, so that it receives no signals from
// the terminal.
func childAttributes(endWithParent bool) (*syscall.SysProcAttr, error) {
	attributes := &syscall.SysProcAttr{Setpgid: true}
	if endWithParent {
		attributes.Pdeathsig = syscall.SIGKILL
	}
	return attributes, nil
}
