package hosts_test

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	cgroupRoot = "/sys/fs/cgroup"
	// cgroupPrefix is followed by the ID of the process that must remove the group.
	cgroupPrefix = "etcdjoin-hosts-"
)

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func onlyCgroupV2() bool { return exists(cgroupRoot + "/cgroup.procs") }

// ownCgroups returns the group of this process in each mounted hierarchy.
func ownCgroups() (dirs []string) {
	text, _ := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		hierarchy := strings.TrimPrefix(fields[1], "name=")
		if !onlyCgroupV2() {
			hierarchy = cmp.Or(hierarchy, "unified")
		}
		if exists(filepath.Join(cgroupRoot, hierarchy)) {
			dirs = append(dirs, filepath.Join(cgroupRoot, hierarchy, fields[2]))
		}
	}
	return dirs
}

// moveToNewCgroups creates the groups below those of this process, so that its limits still apply.
func moveToNewCgroups(t *testing.T, name string, pid int) {
	parents := ownCgroups()
	require.NotEmpty(t, parents, "no cgroups are mounted")
	for _, parent := range parents {
		dir := filepath.Join(parent, name)
		require.NoError(t, os.Mkdir(dir, 0o755))
		for _, file := range []string{"cpuset.cpus", "cpuset.mems"} { // empty in a new group of cgroup v1
			if value, err := os.ReadFile(filepath.Join(parent, file)); err == nil && !onlyCgroupV2() {
				require.NoError(t, os.WriteFile(filepath.Join(dir, file), value, 0))
			}
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0))
	}
}

func findCgroups(pattern string) (dirs []string) {
	for _, parent := range ownCgroups() {
		entries, _ := os.ReadDir(parent)
		for _, e := range entries {
			if matches, _ := filepath.Match(pattern, e.Name()); matches {
				dirs = append(dirs, filepath.Join(parent, e.Name()))
			}
		}
	}
	return dirs
}

// removeCgroups retries, because a group stays busy for a moment after its last process has ended.
func removeCgroups(pattern string) error {
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		var err error
		for _, dir := range findCgroups(pattern) {
			err = errors.Join(err, removeCgroupTree(dir))
		}
		if err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

func removeCgroupTree(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			err = errors.Join(err, removeCgroupTree(filepath.Join(dir, e.Name())))
		}
	}
	return errors.Join(err, os.Remove(dir))
}

// removeAbandonedCgroups removes the empty groups of runs that were ended by SIGKILL.
func removeAbandonedCgroups() {
	for _, dir := range findCgroups(cgroupPrefix + "*") {
		var pid int
		if _, err := fmt.Sscanf(filepath.Base(dir), cgroupPrefix+"%d-", &pid); err == nil && syscall.Kill(pid, 0) == syscall.ESRCH {
			_ = removeCgroupTree(dir) // another run may be removing it too
		}
	}
}
