// Package process starts and stops etcd as a child process, and finds the children of earlier runs
// of the program.
package process

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// Child is one execution of the child.
type Child struct {
	args, env []string
	process   *os.Process
	log       string
	from      int64         // the log offset at which this run's output starts
	done      chan struct{} // closed after the exit, once code and ended are set
	code      int
	ended     time.Time
}

// Running reports whether the process is running. r may be nil.
func (r *Child) Running() bool {
	if r == nil {
		return false
	}
	select {
	case <-r.done:
		return false
	default:
		return true
	}
}

// Args returns the arguments with which the child was started.
func (r *Child) Args() []string { return r.args }

// PID returns the child's process ID.
func (r *Child) PID() int { return r.process.Pid }

// Exited returns the exit code and the last output; nil if the child is running or r is nil.
func (r *Child) Exited() *cluster.ExitError {
	if r == nil || r.Running() {
		return nil
	}
	return &cluster.ExitError{Code: r.code, Output: withProxyNote(r.output(), r.env), Ended: r.ended}
}

// Command describes a child. manifest.Process documents the fields.
type Command struct {
	Program, Log  string
	EndWithParent bool
}

// Start starts a child with args. env is its whole environment.
func (p Command) Start(args, env []string) (*Child, error) {
	attributes, err := childAttributes(p.EndWithParent)
	if err != nil {
		return nil, err
	}
	run := &Child{args: slices.Clone(args), env: env, log: p.Log, done: make(chan struct{})}
	cmd := exec.Command(p.Program, args...)
	cmd.Env = env
	cmd.SysProcAttr = attributes
	if p.Log != "" {
		log, from, err := openLog(p.Log)
		if err != nil {
			return nil, err
		}
		defer log.Close() //nolint:errcheck // the child has its own descriptor
		cmd.Stdout, cmd.Stderr, run.from = log, log, from
	}
	return run, run.begin(cmd)
}

// begin starts the child and waits for it on one locked thread. The kernel sends the parent-death
// signal when the forking thread ends, and the Go runtime may end other threads at any time.
// Waiting also prevents a zombie.
func (r *Child) begin(cmd *exec.Cmd) error {
	started := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		r.process = cmd.Process
		started <- err
		if err != nil {
			return
		}
		defer close(r.done)
		_ = cmd.Wait() // the exit code is recorded below
		r.code, r.ended = exitCode(cmd.ProcessState), time.Now()
	}()
	return <-started
}

// Stop stops the child and waits until it has exited.
func (r *Child) Stop(ctx context.Context, within time.Duration) {
	grace := time.NewTimer(within)
	defer grace.Stop()
	terminate(r.process) // harmless if the process has already exited
	select {
	case <-r.done:
		return
	case <-grace.C:
	case <-ctx.Done():
	}
	_ = r.process.Kill()
	<-r.done
}

// MaxExitOutput is how much of the log goes into an ExitError.
const MaxExitOutput = 16 << 10

// output returns the end of this run's log.
func (r *Child) output() string {
	if r.log == "" {
		return ""
	}
	f, err := atomicfile.Open(r.log)
	if err != nil {
		return err.Error()
	}
	defer f.Close() //nolint:errcheck // it was only read
	from := r.from
	if info, err := f.Stat(); err == nil {
		if from > info.Size() { // the log was rotated
			from = 0
		}
		from = max(from, info.Size()-MaxExitOutput)
	}
	text, err := io.ReadAll(io.NewSectionReader(f, from, MaxExitOutput))
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(text))
}

// openLog opens the log for appending and returns its size. The file is private, because logs
// contain addresses and paths of keys.
func openLog(path string) (*os.File, int64, error) {
	if _, err := atomicfile.Stat(path); err != nil {
		return nil, 0, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, atomicfile.Mode)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err == nil && info.Mode().Perm() != atomicfile.Mode {
		err = f.Chmod(atomicfile.Mode)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}
