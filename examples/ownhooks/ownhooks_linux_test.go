package ownhooks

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

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
	"github.com/etcdjoin/etcdjoin/examples/internal/manual"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// kill ends the last server, as a crash does.
func (c *childEtcd) kill() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.end(os.Kill)
}

// sleepingEtcd returns hooks whose program only sleeps, and a function that reports whether a start has launched it.
func sleepingEtcd(t *testing.T) (_ *childEtcd, launched func(member.StartSpec) bool) {
	dir, launches := t.TempDir(), 0
	child := &childEtcd{program: "sleep", data: manifest.DataDir{Dir: dir}, logDir: dir, flags: func(member.StartSpec) []string {
		launches++
		return []string{"600"}
	}}
	t.Cleanup(child.kill)
	return child, func(s member.StartSpec) bool {
		before := launches
		require.NoError(t, child.startEtcd(t.Context(), s))
		return launches > before
	}
}

func TestSampleHookReplacesRunningServerOnlyForNewMemberWithOtherValues(t *testing.T) {
	child, launched := sleepingEtcd(t)
	assert.True(t, launched(member.StartSpec{MemberID: 1, InitialCluster: "a"}), "first call")
	assert.False(t, launched(member.StartSpec{MemberID: 1, InitialCluster: "a"}), "repeated call")
	assert.True(t, launched(member.StartSpec{MemberID: 1, InitialCluster: "b"}), "other initial cluster")
	assert.True(t, launched(member.StartSpec{MemberID: 2, InitialCluster: "b"}), "other ID")
	assert.False(t, launched(member.StartSpec{MemberID: 2, Restart: true}), "running server with data")
	child.kill()
	assert.True(t, launched(member.StartSpec{MemberID: 2, Restart: true}), "exited server")
	assert.Nil(t, child.etcdExited(t.Context()), "the exit of an earlier server")
}

func TestSampleHookStopsOnlyServerOfGivenMember(t *testing.T) {
	child, launched := sleepingEtcd(t)
	require.NoError(t, child.stopEtcd(t.Context(), member.StartSpec{MemberID: 2}), "before any start")
	require.True(t, launched(member.StartSpec{MemberID: 2}))
	require.NoError(t, child.stopEtcd(t.Context(), member.StartSpec{MemberID: 1}))
	assert.True(t, child.running.Load())
	for range 2 {
		require.NoError(t, child.stopEtcd(t.Context(), member.StartSpec{MemberID: 2}))
		assert.False(t, child.running.Load())
	}
}

// A terminal sends Ctrl-C to the whole process group of the program.
func TestSampleHookStartsServerOutsideProcessGroupOfProgram(t *testing.T) {
	child, launched := sleepingEtcd(t)
	require.True(t, launched(member.StartSpec{MemberID: 1}))
	group, err := syscall.Getpgid(child.process.Pid)
	require.NoError(t, err)
	assert.NotEqual(t, syscall.Getpgrp(), group)
}

// sampleHost joins a cluster with manual.OwnConfig and the sample hooks. Its peer URL is a link.
type sampleHost struct {
	t       *testing.T
	etcd    *etcdtest.Cluster
	client  cluster.Client
	node    *etcdtest.Server
	link    *etcdtest.Link
	setting string // one more flag of etcd
}

func newSampleHost(t *testing.T, voters int) *sampleHost {
	t.Parallel()
	etcd := etcdtest.Start(t, voters, etcdtest.WithVersion(fixture.Release))
	client := cluster.NewClient(etcd.Client(), cluster.ClientConfig{})
	t.Cleanup(client.Close)
	node := etcd.NewServer("new")
	return &sampleHost{t, etcd, client, node, etcdtest.NewLink(t, node.PeerURL), "--log-level=warn"}
}

// A sampleRun is one run of the program on a host.
type sampleRun struct {
	*sampleHost
	child  *childEtcd
	config member.Config
}

func (h *sampleHost) newRun() *sampleRun {
	child := &childEtcd{program: etcdtest.Binary(h.t, fixture.Release), data: manifest.DataDir{Dir: h.node.Dir}, logDir: h.t.TempDir()}
	child.flags = func(s member.StartSpec) []string {
		return []string{
			h.setting, "--name=" + s.Name, "--data-dir=" + h.node.Dir, "--initial-cluster-state=existing", "--initial-cluster=" + s.InitialCluster,
			"--listen-peer-urls=" + h.node.PeerURL, "--initial-advertise-peer-urls=" + h.link.URL(),
			"--listen-client-urls=" + h.node.ClientURL, "--advertise-client-urls=" + h.node.ClientURL,
		}
	}
	h.t.Cleanup(child.kill)
	release, err := (&manifest.Process{Program: child.program}).Version(h.t.Context())
	require.NoError(h.t, err)
	config := manual.OwnConfig(release, h.node.Dir, child.startEtcd, child.stopEtcd, child.etcdExited)
	config.ReadWithin = 2 * time.Second // for a busy machine
	return &sampleRun{h, child, config}
}

// within returns a context with a time limit.
func (h *sampleHost) within(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(h.t.Context(), limit)
	h.t.Cleanup(cancel)
	return ctx
}

func (h *sampleHost) data() cluster.DataInfo {
	data, err := manifest.DataDir{Dir: h.node.Dir}.Inspect(h.t.Context())
	require.NoError(h.t, err)
	return data
}

func (r *sampleRun) join(limit time.Duration) error {
	return fixture.Join(r.within(limit), r.etcd.Client(), r.node.Name, r.link.URL(), r.config)
}

func (r *sampleRun) joiner() *learner.LearnerJoiner {
	joiner, err := learner.NewJoiner(r.client, r.node.Name, r.config)
	require.NoError(r.t, err)
	return joiner
}

func (r *sampleRun) leave() error {
	return member.Leave(r.within(3*time.Minute), r.client, r.data().MemberID, r.config)
}

func TestSampleHooksReportFailedStartAndJoinAfterItsCorrection(t *testing.T) {
	run := newSampleHost(t, 1).newRun()
	program := run.child.program
	run.child.program += "-missing"
	require.ErrorIs(t, run.join(3*time.Minute), os.ErrNotExist)
	fixture.AssertOnlyVoters(t, run.etcd, 1)

	run.child.program, run.setting = program, "--no-such-flag=warn"
	err := run.join(3 * time.Minute)
	require.ErrorAs(t, err, new(*cluster.ExitError))
	assert.NotErrorIs(t, err, member.ErrStalled)
	assert.ErrorContains(t, err, "-no-such-flag")
	fixture.AssertOnlyVoters(t, run.etcd, 1)

	run.setting = "--log-level=warn"
	require.NoError(t, run.join(3*time.Minute))
	fixture.AssertOnlyVoters(t, run.etcd, 2)
}

// interruptedCatchUp returns a run that has ended while its learner receives the data over a slow link.
func interruptedCatchUp(t *testing.T) *sampleRun {
	level.Need(t, level.Large)
	h := newSampleHost(t, 1)
	h.etcd.PutMiB(6)
	h.link.Throttle(100 << 10)
	first := h.newRun()
	first.config.OnFailure = member.Keep // leaves the learner running, as a crash of the program does
	require.ErrorIs(t, first.join(10*time.Second), context.DeadlineExceeded, "the snapshot must still be in transit")
	require.True(t, first.child.running.Load())
	return first
}

// The second run launches another etcd, which exits because the learner has its ports.
func TestSampleHooksContinueCatchUpOfEarlierRun(t *testing.T) {
	first := interruptedCatchUp(t)
	defer time.AfterFunc(12*time.Second, first.link.Heal).Stop()
	require.NoError(t, first.newRun().join(3*time.Minute))
	fixture.AssertOnlyVoters(t, first.etcd, 2)
	assert.True(t, first.child.running.Load(), "the server of the first run")
}

func TestSampleHooksAbortCatchUpOfEarlierRunAndJoinAgain(t *testing.T) {
	first := interruptedCatchUp(t)
	second := first.newRun()
	require.NoError(t, second.joiner().Abort(second.within(3*time.Minute), second.link.URL()))
	assert.Equal(t, cluster.DataEmpty, second.data().Kind)
	<-first.child.ended

	second.link.Heal()
	require.NoError(t, second.join(3*time.Minute))
	fixture.AssertOnlyVoters(t, second.etcd, 2)
}

func TestSampleHooksReportTakenPortAndRestartCrashedVoter(t *testing.T) {
	level.Need(t, level.Large)
	h := newSampleHost(t, 1)
	other, err := new(net.ListenConfig).Listen(t.Context(), "tcp", strings.TrimPrefix(h.node.ClientURL, "http://"))
	require.NoError(t, err)
	first := h.newRun()
	require.ErrorAs(t, first.join(3*time.Minute), new(*cluster.ExitError))
	require.NoError(t, other.Close())
	require.NoError(t, first.join(3*time.Minute))
	first.child.kill()
	require.NoError(t, first.join(3*time.Minute), "the same run")
	first.child.kill()

	// An offline defragmentation locks the database too. etcd waits for that lock.
	db, err := os.Open(filepath.Join(h.node.Dir, "member/snap/db"))
	require.NoError(t, err)
	require.NoError(t, syscall.Flock(int(db.Fd()), syscall.LOCK_EX))
	time.AfterFunc(8*time.Second, func() { _ = db.Close() })
	require.NoError(t, h.newRun().join(3*time.Minute), "the next run")
	fixture.AssertOnlyVoters(t, h.etcd, 2)
}

// thirdVoter returns a run that has joined two voters.
func thirdVoter(t *testing.T) *sampleRun {
	level.Need(t, level.Large)
	run := newSampleHost(t, 2).newRun()
	require.NoError(t, run.join(3*time.Minute))
	return run
}

func TestSampleHooksRestartReplaceInPlaceAndLeave(t *testing.T) {
	run := thirdVoter(t)
	id, process := run.data().MemberID, run.child.process
	_, err := run.joiner().Restart(run.within(3*time.Minute), run.link.URL())
	require.NoError(t, err)
	assert.NotEqual(t, process.Pid, run.child.process.Pid)
	assert.Equal(t, id, run.data().MemberID)

	run.config.Rejoin = true
	_, err = run.joiner().Replace(run.within(3*time.Minute), id, run.link.URL())
	require.NoError(t, err)
	assert.NotEqual(t, id, run.data().MemberID)
	fixture.AssertOnlyVoters(t, run.etcd, 3)

	require.NoError(t, run.leave())
	assert.False(t, run.child.running.Load())
	fixture.AssertOnlyVoters(t, run.etcd, 2)
}

func TestSampleHooksOfLaterRunFailRestartAndKeepServer(t *testing.T) {
	first := thirdVoter(t)
	second := first.newRun()
	_, err := second.joiner().Restart(second.within(3*time.Minute), second.link.URL())
	require.ErrorContains(t, err, "cannot stop the etcd of an earlier run")
	assert.True(t, first.child.running.Load())
}

func TestSampleHooksOfLaterRunReplaceInPlaceAndLeave(t *testing.T) {
	first := thirdVoter(t)
	second, id := first.newRun(), first.data().MemberID
	second.config.Rejoin = true
	_, err := second.joiner().Replace(second.within(3*time.Minute), id, second.link.URL())
	require.NoError(t, err)
	fixture.AssertOnlyVoters(t, first.etcd, 3)

	require.NoError(t, first.newRun().leave())
	assert.False(t, second.child.inUse(t.Context()))
	fixture.AssertOnlyVoters(t, first.etcd, 2)
}

// The frozen server cannot learn of its removal.
func TestSampleHooksOfLaterRunReportRemovedServerThatKeepsRunning(t *testing.T) {
	first := thirdVoter(t)
	require.NoError(t, first.child.process.Signal(syscall.SIGSTOP))
	second := first.newRun()
	require.ErrorContains(t, second.leave(), "cannot stop the etcd of an earlier run")
	fixture.AssertOnlyVoters(t, first.etcd, 2)

	first.child.kill()
	require.NoError(t, second.leave())
}
