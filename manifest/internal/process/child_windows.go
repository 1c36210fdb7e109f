package process

import (
	"errors"
	"os"
	"syscall"
)

func childAttributes(endWithParent bool) (*syscall.SysProcAttr, error) {
	if endWithParent {
		return nil, errors.New("Process.EndWithParent is supported only on Linux")
	}
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}, nil
}

// terminate kills the process, because Windows has no SIGTERM.
func terminate(p *os.Process) { _ = p.Kill() }

func exitCode(state *os.ProcessState) int { return state.ExitCode() }
