package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/member"
)

// terminatesWithin is the time between SIGTERM and SIGKILL. Without a quorum, etcd can ignore SIGTERM.
const terminatesWithin = 10 * time.Second

var (
	etcdProgram = regexp.MustCompile(`^etcd(-v?\d.*)?\n$`) // the name may include the release
	writeLock   = regexp.MustCompile(`(?m)^lock:.* FLOCK +ADVISORY +WRITE `)
)

// findEtcd returns the etcd that holds the lock of the database; nil if Linux's /proc shows none.
func findEtcd(database string) *os.Process {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		process, err := os.FindProcess(pid) // before the check, because the handle stays correct if the ID is reused
		if err != nil {
			continue
		}
		if isEtcdOf(pid, database) {
			return process
		}
		_ = process.Release()
	}
	return nil
}

// isEtcdOf compares files instead of paths, because a container has its own paths.
func isEtcdOf(pid int, database string) bool {
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	if name, _ := os.ReadFile(filepath.Join(dir, "comm")); !etcdProgram.Match(name) {
		return false
	}
	descriptors, _ := os.ReadDir(filepath.Join(dir, "fd"))
	return slices.ContainsFunc(descriptors, func(fd os.DirEntry) bool {
		info, _ := os.ReadFile(filepath.Join(dir, "fdinfo", fd.Name()))
		return writeLock.Match(info) && isSameFile(filepath.Join(dir, "fd", fd.Name()), database)
	})
}

// endEtcd sends SIGTERM, and SIGKILL if the process keeps running.
func (h *dataHost) endEtcd(ctx context.Context, etcd *os.Process) error {
	hasEnded := func() bool {
		return h.paths.isReleased() || errors.Is(etcd.Signal(syscall.Signal(0)), os.ErrProcessDone)
	}
	for _, step := range []struct {
		name   string
		signal os.Signal
		limit  time.Duration
	}{{"SIGTERM", syscall.SIGTERM, terminatesWithin}, {"SIGKILL", syscall.SIGKILL, time.Minute}} {
		if err := ctx.Err(); err != nil {
			return err
		}
		h.Note(member.Warned, fmt.Sprintf("sending %s to the old etcd, process %d", step.name, etcd.Pid))
		if err := etcd.Signal(step.signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return reason.Advise(fmt.Errorf("cannot end etcd: %w", err),
				fmt.Sprintf("end process %d, and run the same command again", etcd.Pid))
		}
		if await(ctx, step.limit, hasEnded) {
			return nil
		}
	}
	return cmp.Or(ctx.Err(), reason.Advise(fmt.Errorf("process %d still runs after SIGKILL", etcd.Pid),
		"check its disk, and run the same command again"))
}
