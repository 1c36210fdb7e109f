package process

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
)

// Mark is the absolute path of a config file. manifest.Spec.Process puts it into etcd's
// environment, where a later run of the program finds it. Unlike a PID file, this mark exists
// as soon as etcd runs, and never refers to an unrelated process that reuses the PID.
type Mark string

// MarkFor returns the mark for the config file at path.
func MarkFor(path string) Mark {
	abs, _ := filepath.Abs(path) // after an error, abs is empty and matches no process
	return Mark(abs)
}

// Variable returns the mark as NAME=VALUE.
func (m Mark) Variable() string { return "ETCDJOIN_STARTED_FROM=" + string(m) }

// matches reports whether the process is running and was started from this file.
func (m Mark) matches(pid int) bool {
	dir := procDir(pid)
	if args, _ := os.ReadFile(dir + "/cmdline"); !strings.Contains(string(args), "\x00--config-file=") {
		return false
	}
	if env, _ := os.ReadFile(dir + "/environ"); !slices.Contains(strings.Split(string(env), "\x00"), m.Variable()) {
		return false
	}
	return fspath.SameFile(string(m), dir+"/root"+string(m)) // a container can have another file at this path
}

// Processes returns the IDs of the matching processes; none on a system without Linux's /proc.
func (m Mark) Processes() []int {
	return slices.DeleteFunc(all(), func(pid int) bool { return !m.matches(pid) })
}

// all returns the IDs of all processes in /proc.
func all() (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) }

// Stop sends SIGTERM, and SIGKILL after the grace period or when ctx ends. It waits for the exit.
func (m Mark) Stop(ctx context.Context, pid int, grace time.Duration) error {
	orphan, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	defer orphan.Release() //nolint:errcheck // only closes a handle
	exited := func() bool { return !m.matches(pid) }
	if exited() { // the PID may have been reused before FindProcess
		return nil
	}
	terminate(orphan)
	if PollUntil(ctx, grace, exited) {
		return nil
	}
	_ = orphan.Kill()
	if PollUntil(context.WithoutCancel(ctx), ExitWithin, exited) {
		return nil
	}
	return fmt.Errorf("%w: process %d cannot be killed", datadir.ErrInUse, pid)
}

// ExitWithin limits the wait for the kernel to end a process and release its locks.
const ExitWithin = 10 * time.Second

// PollUntil reports whether done became true within the limit and before ctx ended.
func PollUntil(ctx context.Context, limit time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); time.Sleep(20 * time.Millisecond) {
		if ctx.Err() != nil || time.Since(began) > limit {
			return false
		}
	}
	return true
}
