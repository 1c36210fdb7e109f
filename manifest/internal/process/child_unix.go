//go:build !windows

package process

import (
	"os"
	"syscall"
)

// terminate sends SIGTERM, then SIGCONT so that a paused process can handle it.
func terminate(p *os.Process) {
	_ = p.Signal(syscall.SIGTERM)
	_ = p.Signal(syscall.SIGCONT)
}

// exitCode returns the exit code, or 128 plus the signal number for a killed process, like a shell.
func exitCode(state *os.ProcessState) int {
	if w, ok := state.Sys().(syscall.WaitStatus); ok && w.Signaled() {
		return 128 + int(w.Signal())
	}
	return state.ExitCode()
}
