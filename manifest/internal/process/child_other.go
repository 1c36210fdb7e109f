//go:build !linux && !windows

package process

import (
	"errors"
	"syscall"
)

// childAttributes puts the child in a separate process group, so that it receives no signals from
// the terminal.
func childAttributes(endWithParent bool) (*syscall.SysProcAttr, error) {
	if endWithParent {
		return nil, errors.New("Process.EndWithParent is supported only on Linux")
	}
	return &syscall.SysProcAttr{Setpgid: true}, nil
}
