package recovery_test

import (
	"bufio"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/etcdtools"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

// command returns etcdjoin with this host's start flag. Its default endpoint is this host.
func (h *host) command(args []string) *exec.Cmd {
	h.t.Helper()
	if runtime.GOOS != "linux" {
		h.t.Skip("only on Linux can a program stop the etcd that another program has started")
	}
	program, err := kit.BuildCommand()
	require.NoError(h.t, err)
	args = append(slices.Clone(args), "--exec", h.process.Program, "--", "--data-dir="+h.dir,
		"--advertise-client-urls="+h.address.ClientURL, "--listen-metrics-urls="+h.address.MetricsURL)
	if h.walDir != "" {
		args = append(args, "--wal-dir="+h.walDir)
	}
	for name, value := range h.settings {
		args = append(args, "--"+name+"="+value)
	}
	cmd := exec.CommandContext(kit.Within(h.t, waitTimeout), program, args...)
	cmd.Env = []string{"ETCDCTL_ENDPOINTS=" + h.address.ClientURL, "PATH=" + os.Getenv("PATH")}
	return cmd
}

// expect runs the command, and requires an exit code and output that matches pattern.
func (h *host) expect(code int, pattern string, args []string) string {
	h.t.Helper()
	cmd := h.command(args)
	out, _ := cmd.CombinedOutput()
	h.t.Logf("%s# etcdjoin %s\n%s", h.name, strings.Join(args, " "), out)
	require.Equal(h.t, code, cmd.ProcessState.ExitCode())
	require.Regexp(h.t, "(?s)"+pattern, string(out))
	return string(out)
}

// expectRefusal also requires that the run has kept the host's files.
func (h *host) expectRefusal(code int, pattern string, args []string) {
	h.t.Helper()
	before := h.files()
	h.expect(code, pattern+".*Next: ", args)
	require.Equal(h.t, before, h.files())
}

// files returns etcd's settings, and the names in the data directory except for the content of member.
func (h *host) files() []string {
	settings, _ := os.ReadFile(h.file)
	names, _ := fs.Glob(os.DirFS(h.dir), "*")
	return append(names, string(settings))
}

// killAt sends SIGKILL to the command when it prints a line that matches pattern. The command may have
// done more steps by then.
func (h *host) killAt(pattern string, args []string) {
	h.t.Helper()
	cmd, wanted := h.command(args), regexp.MustCompile(pattern)
	stderr, err := cmd.StderrPipe()
	require.NoError(h.t, err)
	require.NoError(h.t, cmd.Start())
	defer cmd.Wait()
	defer cmd.Process.Kill()
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		if wanted.MatchString(lines.Text()) {
			return
		}
		h.t.Log(lines.Text())
	}
	h.t.Fatalf("the command has ended without the line %s", pattern)
}

func (h *host) rebuildArgs(flags ...string) []string {
	return append([]string{"rebuild", h.name, h.address.PeerURL, "--etcdutl", etcdtools.Restorer(h.t, h.release)}, flags...)
}

func (h *host) joinArgs(via *host, old cluster.ID) []string {
	return []string{"join", h.name, h.address.PeerURL, "--archive-cluster", old.String(), "--endpoints", via.address.ClientURL, "--read-within=2s"}
}

// archives returns the archived member directories, followed by the archived WAL directories.
func (h *host) archives() []string {
	members, _ := filepath.Glob(filepath.Join(h.dir, "member-archived-*"))
	logs, _ := filepath.Glob(h.walDir + "-archived-*")
	return append(members, logs...)
}

func (h *host) database() string { return filepath.Join(h.dir, "member", "snap", "db") }

// separateWAL moves the log of a running member out of its data directory.
func (h *host) separateWAL() {
	h.stop()
	h.walDir = h.dir + "-wal"
	require.NoError(h.t, os.Rename(filepath.Join(h.dir, "member", "wal"), h.walDir))
	require.NoError(h.t, h.join())
}

// readAll returns all keys with their revisions and versions.
func (s *site) readAll(hosts ...*host) (all *clientv3.GetResponse) {
	cli := s.dial(hosts...)
	s.retry(func(ctx context.Context) (err error) {
		all, err = cli.Get(ctx, "", clientv3.WithPrefix())
		return err
	})
	return all
}

// cutPowerWithUnappliedLog stops all hosts, and returns the last revision. etcd syncs its log before it acknowledges
// a write, and its database only later. So a power cut leaves an older database beside the survivor's log.
func (s *site) cutPowerWithUnappliedLog(survivor *host) (revision int64) {
	survivor.stop()
	older, err := os.ReadFile(survivor.database())
	require.NoError(s.t, err)
	require.NoError(s.t, survivor.restart())
	s.write(40, s.hosts...)
	revision = s.readAll(survivor).Header.Revision
	inParallel(s.hosts, (*host).stop)
	require.NoError(s.t, os.WriteFile(survivor.database(), older, 0o600))
	return revision
}

// requireWatchCompacted requires that a client that resumes its watch after the revision seen gets an
// error from each host. Otherwise it would keep its outdated keys.
func (s *site) requireWatchCompacted(seen int64) {
	s.t.Helper()
	for _, h := range s.hosts {
		response := <-s.dial(h).Watch(kit.Within(s.t, waitTimeout), "watched", clientv3.WithRev(seen+1))
		require.Greater(s.t, response.CompactRevision, seen, "the watch on %s", h.name)
	}
}

// awaitNoLeader waits until the running server has noticed the loss of the quorum.
func (h *host) awaitNoLeader() {
	cli := h.dial(h)
	h.retry(func(ctx context.Context) error {
		status, err := cli.Status(ctx, h.address.ClientURL)
		if err == nil && status.Leader != 0 {
			return fmt.Errorf("%s reports the leader %x", h.name, status.Leader)
		}
		return err
	})
}
