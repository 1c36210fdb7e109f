package main

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestReadmeAndCommentOfStartLinkSampleHooks(t *testing.T) {
	const sample = "examples/readme/ownhooks.go"
	assert.Contains(t, fromRepository(t, sample), "config.Exited =")
	assert.Contains(t, fromRepository(t, "member/config.go"), sample)
	assert.Contains(t, fromRepository(t, "README.md"), sample)
}

func TestSampleHookReplacesRunningServerOnlyForNewMemberWithOtherValues(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "etcd"), []byte("#!/bin/sh\nexec sleep 600\n"), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	launches := 0
	var config member.Config
	kill := setHooks(&config, dir, func(member.StartSpec) []string { launches++; return nil })
	defer kill()
	launched := func(s member.StartSpec) bool {
		before := launches
		require.NoError(t, config.Start(t.Context(), s))
		return launches > before
	}

	assert.True(t, launched(member.StartSpec{MemberID: 1, InitialCluster: "a"}), "first call")
	assert.False(t, launched(member.StartSpec{MemberID: 1, InitialCluster: "a"}), "repeated call")
	assert.True(t, launched(member.StartSpec{MemberID: 1, InitialCluster: "b"}), "other initial cluster")
	assert.True(t, launched(member.StartSpec{MemberID: 2, InitialCluster: "b"}), "other ID")
	assert.False(t, launched(member.StartSpec{MemberID: 2, Restart: true}), "running server with data")
	kill()
	assert.True(t, launched(member.StartSpec{MemberID: 2, Restart: true}), "exited server")
	assert.Nil(t, config.Exited(t.Context()), "the exit of an earlier server")
}

// sampleHost joins a cluster of one voter with the sample hooks. Its peer URL is a link.
type sampleHost struct {
	t       *testing.T
	etcd    *etcdtest.Cluster
	node    *etcdtest.Server
	link    *etcdtest.Link
	setting string // one more flag of etcd
}

func newSampleHost(t *testing.T) *sampleHost {
	const release = "3.7.5"
	dir := t.TempDir()
	require.NoError(t, os.Symlink(etcdtest.Binary(t, release), filepath.Join(dir, "etcd")))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	etcd := etcdtest.Start(t, 1, etcdtest.WithVersion(release))
	node := etcd.NewServer("new")
	return &sampleHost{t, etcd, node, etcdtest.NewLink(t, node.PeerURL), "--log-level=warn"}
}

// newRun returns the hooks of a new run of the program.
func (h *sampleHost) newRun() (config member.Config, kill func()) {
	config = member.Config{DataDir: manifest.DataDir{Dir: h.node.Dir}, ReadWithin: 2 * time.Second}
	kill = setHooks(&config, h.t.TempDir(), func(s member.StartSpec) []string {
		return []string{
			h.setting, "--name=" + s.Name, "--data-dir=" + h.node.Dir, "--initial-cluster-state=existing", "--initial-cluster=" + s.InitialCluster,
			"--listen-peer-urls=" + h.node.PeerURL, "--initial-advertise-peer-urls=" + h.link.URL(),
			"--listen-client-urls=" + h.node.ClientURL, "--advertise-client-urls=" + h.node.ClientURL,
		}
	})
	h.t.Cleanup(kill)
	return config, kill
}

func (h *sampleHost) join(config member.Config, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(h.t.Context(), limit)
	defer cancel()
	client := cluster.NewClient(h.etcd.Client(), cluster.ClientConfig{})
	defer client.Close()
	_, err := etcdjoin.Join(ctx, client, h.node.Name, h.link.URL(), config)
	return err
}

func TestSampleHooksReportWrongFlagAndJoinAfterItsCorrection(t *testing.T) {
	h := newSampleHost(t)
	config, _ := h.newRun()
	h.setting = "--no-such-flag=warn"
	err := h.join(config, 3*time.Minute)
	require.ErrorAs(t, err, new(*cluster.ExitError))
	assert.NotErrorIs(t, err, member.ErrStalled)
	assert.ErrorContains(t, err, "-no-such-flag")

	h.setting = "--log-level=warn"
	require.NoError(t, h.join(config, 3*time.Minute))
	assertOnlyVoters(t, h.etcd, 2)
}

// The second run launches another etcd, which exits because the learner has its ports.
func TestSampleHooksContinueCatchUpOfEarlierRun(t *testing.T) {
	level.Need(t, level.Large)
	h := newSampleHost(t)
	h.etcd.PutMiB(6)
	h.link.Throttle(100 << 10)
	first, _ := h.newRun()
	require.ErrorIs(t, h.join(first, 10*time.Second), context.DeadlineExceeded, "the snapshot must still be in transit")

	second, _ := h.newRun()
	defer time.AfterFunc(12*time.Second, h.link.Heal).Stop()
	require.NoError(t, h.join(second, 3*time.Minute))
	assertOnlyVoters(t, h.etcd, 2)
}

func TestSampleHooksReportTakenPortAndRestartCrashedVoter(t *testing.T) {
	level.Need(t, level.Large)
	h := newSampleHost(t)
	other, err := new(net.ListenConfig).Listen(t.Context(), "tcp", strings.TrimPrefix(h.node.ClientURL, "http://"))
	require.NoError(t, err)
	first, kill := h.newRun()
	require.ErrorAs(t, h.join(first, 3*time.Minute), new(*cluster.ExitError))
	require.NoError(t, other.Close())
	require.NoError(t, h.join(first, 3*time.Minute))
	kill()
	require.NoError(t, h.join(first, 3*time.Minute), "the same run")
	kill()

	// An offline defragmentation locks the database too. etcd waits for that lock.
	db, err := os.Open(filepath.Join(h.node.Dir, "member/snap/db"))
	require.NoError(t, err)
	require.NoError(t, syscall.Flock(int(db.Fd()), syscall.LOCK_EX))
	time.AfterFunc(8*time.Second, func() { _ = db.Close() })
	second, _ := h.newRun()
	require.NoError(t, h.join(second, 3*time.Minute), "the next run")
	assertOnlyVoters(t, h.etcd, 2)
}
