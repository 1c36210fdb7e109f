package etcdtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// process is one run of a server as a child process.
type process struct {
	cmd    *exec.Cmd
	done   chan struct{}
	paused atomic.Bool
	why    string // the exit reason from the log; set before done is closed
}

func startProcess(bin string, args, env []string, log *tail) (*process, error) {
	p := &process{cmd: exec.Command(bin, args...), done: make(chan struct{})}
	p.cmd.Env = append(serverEnv(), env...)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{}
	dieWithParent(p.cmd.SysProcAttr)
	started := make(chan error)
	go p.runAndWait(started, log)
	return p, <-started
}

// runAndWait runs the process from a locked thread. The kernel sends Pdeathsig when the forking thread
// ends, and the Go runtime could otherwise end that thread during a test.
func (p *process) runAndWait(started chan<- error, log *tail) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer close(p.done)
	err := p.cmd.Start()
	started <- err
	if err != nil {
		return
	}
	_ = p.cmd.Wait()                       // the method result reads the exit status from ProcessState
	if p.cmd.ProcessState.ExitCode() > 0 { // the process exited with an error, not by a signal
		p.why = exitReason(log.sinceStart())
	}
}

// serverEnv returns the test's environment without etcd and proxy variables, such as ETCD_NAME and
// HTTP_PROXY.
func serverEnv() []string {
	env := []string{"GOMAXPROCS=1"} // a value in the test's environment overrides this
	for _, kv := range os.Environ() {
		if !strings.HasPrefix(kv, "ETCD_") && !isProxyVariable(kv) {
			env = append(env, kv)
		}
	}
	// Old releases need this variable on architectures other than amd64.
	if runtime.GOARCH != "amd64" {
		env = append(env, "ETCD_UNSUPPORTED_ARCH="+runtime.GOARCH)
	}
	return env
}

func isProxyVariable(kv string) bool {
	name, _, _ := strings.Cut(kv, "=")
	return strings.HasSuffix(strings.ToUpper(name), "_PROXY")
}

// stop resumes a paused process first, so that it can exit. An error means that the process has
// already exited.
func (p *process) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGCONT)
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
}

func (p *process) kill()                  { _ = p.cmd.Process.Kill() }
func (p *process) ended() <-chan struct{} { return p.done }

// signal sends sig. For SIGSTOP, it waits until the process has stopped.
func (p *process) signal(sig syscall.Signal) error {
	err := p.cmd.Process.Signal(sig)
	p.paused.Store(sig == syscall.SIGSTOP)
	for sig == syscall.SIGSTOP && err == nil && running(p) && !stopped(p.cmd.Process.Pid) {
		time.Sleep(time.Millisecond)
	}
	return err
}

func (p *process) result() (int, error) {
	state := p.cmd.ProcessState
	if state == nil {
		return -1, errors.New("etcd has exited with an unknown status, because other code in this process collected it")
	}
	code := state.ExitCode()
	if w, ok := state.Sys().(syscall.WaitStatus); ok && w.Signaled() {
		code = 128 + int(w.Signal())
	}
	if code == 0 {
		return 0, nil
	}
	if p.why == "" {
		return code, fmt.Errorf("etcd: %s", state)
	}
	return code, fmt.Errorf("etcd: %s: %s", state, p.why)
}
