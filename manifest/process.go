package manifest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	stophook "github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/version"
)

// A Process runs etcd as a child of this program, at most one child at a time. Its methods are safe
// for concurrent use; the fields must not change after the first call.
//
// The child runs until [Process.Stop] or until it exits by itself. It is independent of the context
// of Start and of signals from the terminal. It outlives this program unless EndWithParent is set.
// It is not restarted automatically; [Process.Exited] reports how it exited.
type Process struct {
	// Program is etcd's path, looked up as [exec.Command] does. Required.
	Program string
	// Log is the file to which the child's output is appended, with mode 0600. If empty, the output
	// is discarded, including the reason for an exit.
	Log string
	// Env is added to the environment that the child inherits. Inherited etcd settings are removed,
	// because etcd exits if a setting is both a flag and a variable.
	Env []string
	// StopWithin is how long Stop waits between SIGTERM and SIGKILL. In this time, etcd transfers
	// the leadership and waits up to seven seconds for open streams. Zero means 30 seconds.
	StopWithin time.Duration
	// EndWithParent makes the kernel kill the child when this program exits or crashes. It works
	// only on Linux; on other systems, Start fails.
	EndWithParent bool

	change sync.Mutex               // held while a child is started or stopped
	child  atomic.Pointer[childRun] // the latest child; nil before Start and after Stop
}

const defaultStopWithin = 30 * time.Second

// Start runs Program with args. It does nothing if the child already runs with these arguments. A
// child with other arguments is stopped first, as by [Process.Stop]. A child that has exited is
// started again.
//
// Start returns as soon as the process exists. Exited reports a later failure.
func (p *Process) Start(ctx context.Context, args ...string) error {
	return p.start(ctx, false, args)
}

func (p *Process) start(ctx context.Context, restart bool, args []string, env ...string) error {
	p.change.Lock()
	defer p.change.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	if run := p.child.Load(); run.running() {
		if !restart && slices.Equal(run.args, args) {
			return nil
		}
		run.stop(ctx, orElse(p.StopWithin, defaultStopWithin))
	}
	run, err := p.fork(args, env)
	if err != nil {
		return fmt.Errorf("start %s: %w", p.Program, err)
	}
	p.child.Store(run)
	return nil
}

// Stop sends SIGTERM to the child, then SIGKILL after StopWithin or when ctx ends. It returns when
// the child has exited, or immediately if none runs. It waits for a concurrent Start and then stops
// that child. As a stop hook it does nothing once the library has found that another member
// replaces the removed one.
//
// To stop an etcd that an earlier run of the program started, see [Spec.Process].
func (p *Process) Stop(ctx context.Context) error {
	p.change.Lock()
	defer p.change.Unlock()
	if stophook.Replaced(ctx) {
		return nil
	}
	if run := p.child.Load(); run.running() {
		run.stop(ctx, orElse(p.StopWithin, defaultStopWithin))
	}
	p.child.Store(nil)
	return nil
}

// Exited returns the exit code and last output of a child that exited by itself. It returns nil if
// the child is running, was stopped or was never started. Use it as the Exited hook of
// [member.Config].
func (p *Process) Exited(context.Context) *cluster.ExitError {
	run := p.child.Load()
	if run == nil || run.running() {
		return nil
	}
	return &cluster.ExitError{Code: run.code, Output: run.output(), Ended: run.ended}
}

// Running reports whether the child runs.
func (p *Process) Running() bool { return p.child.Load().running() }

// Version runs Program with --version and returns the result. Use it for [Spec].Version if the
// installed release is unknown.
func (p *Process) Version(ctx context.Context) (version.Version, error) {
	cmd := exec.CommandContext(ctx, p.Program, "--version")
	cmd.Env = append(withoutSettings(os.Environ()), p.Env...)
	stdout, err := cmd.Output()
	if err != nil {
		return version.Version{}, fmt.Errorf("%s --version: %w", p.Program, err)
	}
	line, _, _ := strings.Cut(string(stdout), "\n")
	_, number, _ := strings.Cut(line, "etcd Version: ")
	v, err := version.Parse(number)
	if err != nil {
		return version.Version{}, fmt.Errorf("%s did not print an etcd version: %w", p.Program, err)
	}
	return v, nil
}

// childRun is one execution of the child.
type childRun struct {
	args    []string
	process *os.Process
	log     string
	from    int64         // the log offset at which this run's output starts
	done    chan struct{} // closed after the exit, once code and ended are set
	code    int
	ended   time.Time
}

// running reports whether the process is running. r may be nil.
func (r *childRun) running() bool {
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

func (p *Process) fork(args, env []string) (*childRun, error) {
	attributes, err := childAttributes(p.EndWithParent)
	if err != nil {
		return nil, err
	}
	run := &childRun{args: slices.Clone(args), log: p.Log, done: make(chan struct{})}
	cmd := exec.Command(p.Program, args...)
	cmd.Env = slices.Concat(withoutSettings(os.Environ()), p.Env, env)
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
func (r *childRun) begin(cmd *exec.Cmd) error {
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

// stop stops the child and waits until it has exited.
func (r *childRun) stop(ctx context.Context, within time.Duration) {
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

// maxExitOutput is how much of the log goes into an ExitError.
const maxExitOutput = 16 << 10

// output returns the end of this run's log.
func (r *childRun) output() string {
	if r.log == "" {
		return ""
	}
	f, err := os.Open(r.log)
	if err != nil {
		return err.Error()
	}
	defer f.Close() //nolint:errcheck // it was only read
	from := r.from
	if info, err := f.Stat(); err == nil {
		if from > info.Size() { // the log was rotated
			from = 0
		}
		from = max(from, info.Size()-maxExitOutput)
	}
	text, err := io.ReadAll(io.NewSectionReader(f, from, maxExitOutput))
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
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, fileMode)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err == nil && info.Mode().Perm() != fileMode {
		err = f.Chmod(fileMode)
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

// withoutSettings removes etcd's settings from env.
func withoutSettings(env []string) []string {
	return slices.DeleteFunc(env, func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return strings.HasPrefix(name, "ETCD_") && !slices.Contains(notFlags, name)
	})
}
