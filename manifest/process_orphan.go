package manifest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// startedFrom is the absolute path of a config file. [Spec.Process] puts it into etcd's
// environment, where a later run of the program finds it. Unlike a PID file, this mark exists
// as soon as etcd runs, and never refers to an unrelated process that reuses the PID.
type startedFrom string

func markFor(path string) startedFrom {
	abs, _ := filepath.Abs(path) // after an error, abs is empty and matches no process
	return startedFrom(abs)
}

func (m startedFrom) variable() string { return "ETCDJOIN_STARTED_FROM=" + string(m) }

// matches reports whether the process is running and was started from this file.
func (m startedFrom) matches(pid int) bool {
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	if args, _ := os.ReadFile(dir + "/cmdline"); !strings.Contains(string(args), "\x00--config-file=") {
		return false
	}
	if env, _ := os.ReadFile(dir + "/environ"); !slices.Contains(strings.Split(string(env), "\x00"), m.variable()) {
		return false
	}
	here, _ := os.Stat(string(m))
	there, _ := os.Stat(dir + "/root" + string(m)) // a container can have another file at this path
	return os.SameFile(here, there)
}

// processes returns the IDs of the matching processes; none on a system without Linux's /proc.
func (m startedFrom) processes() (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil && m.matches(pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// stop sends SIGTERM, and SIGKILL after the grace period or when ctx ends. It waits for the exit.
func (m startedFrom) stop(ctx context.Context, pid int, grace time.Duration) error {
	process, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	defer process.Release() //nolint:errcheck // only closes a handle
	exited := func() bool { return !m.matches(pid) }
	if exited() { // the PID may have been reused before FindProcess
		return nil
	}
	if terminate(process); pollUntil(ctx, grace, exited) {
		return nil
	}
	if _ = process.Kill(); pollUntil(context.WithoutCancel(ctx), exitWithin, exited) {
		return nil
	}
	return fmt.Errorf("%w: process %d cannot be killed", ErrInUse, pid)
}

// exitWithin limits the wait for the kernel to end a process and release its locks.
const exitWithin = 10 * time.Second

// pollUntil reports whether done became true within the limit and before ctx ended.
func pollUntil(ctx context.Context, limit time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); time.Sleep(20 * time.Millisecond) {
		if ctx.Err() != nil || time.Since(began) > limit {
			return false
		}
	}
	return true
}
