package recovery_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// A sharedHost runs the only voter of another cluster, and is meant to get a member of etcd too.
type sharedHost struct {
	t                  *testing.T
	etcd               *etcdtest.Cluster
	own, other         *etcdtest.Server // only their addresses and directories are used
	ownFile, otherFile string
	processes          map[string]*manifest.Process // by file, like the units of a supervisor
}

func newSharedHost(t *testing.T) *sharedHost {
	level.Need(t, level.Large)
	t.Parallel()
	dir := t.TempDir()
	h := &sharedHost{t: t, ownFile: filepath.Join(dir, "own.yaml"), otherFile: filepath.Join(dir, "other.yaml")}
	h.etcd = etcdtest.Start(t, 1, etcdtest.WithVersion(kit.NewestRelease))
	h.own, h.other = h.etcd.NewServer("own"), h.etcd.NewServer("other")
	h.processes = map[string]*manifest.Process{}
	for _, file := range []string{h.ownFile, h.otherFile} {
		h.processes[file] = &manifest.Process{Program: etcdtest.Binary(t, kit.NewestRelease), Log: file + ".log", EndWithParent: true}
		t.Cleanup(func() { _ = h.processes[file].Stop(context.Background()) })
	}
	require.NoError(t, h.found(h.other, h.config(h.other, h.otherFile)))
	return h
}

// config returns the hooks that run s from file.
func (h *sharedHost) config(s *etcdtest.Server, file string) member.Config {
	spec := manifest.Spec{
		Version: version.MustParse(kit.NewestRelease), DataDir: s.Dir,
		AdvertiseClientURLs: []string{s.ClientURL}, ListenClientURLs: []string{s.ClientURL}, MetricsURLs: []string{s.MetricsURL},
	}
	return spec.Process(file, h.processes[file])
}

func (h *sharedHost) found(s *etcdtest.Server, config member.Config) error {
	_, err := manifest.Founding{Name: s.Name, PeerURLs: []string{s.PeerURL}}.Ensure(kit.Within(h.t, 2*time.Minute), config)
	return err
}

func (h *sharedHost) joiner(s *etcdtest.Server, config member.Config) *learner.LearnerJoiner {
	j, err := learner.NewJoiner(kit.NewPatientClient(h.etcd), s.Name, config)
	require.NoError(h.t, err)
	return j
}

func (h *sharedHost) join(config member.Config) (member.Result, error) {
	return h.joiner(h.own, config).Join(kit.Within(h.t, 2*time.Minute), h.own.PeerURL)
}

func (h *sharedHost) writeToOtherCluster() {
	h.t.Helper()
	kit.RequireWritableWith(h.t, h.etcd.ClientAt(h.other.ClientURL))
}

func TestCallsWithFileOfOtherClusterAreRefusedAndSucceedWithOwnFile(t *testing.T) {
	h := newSharedHost(t)
	h.writeToOtherCluster()
	before, err := os.ReadFile(h.otherFile)
	require.NoError(t, err)
	refusal := "would replace or hide " + h.otherFile
	wrong, right := h.config(h.own, h.otherFile), h.config(h.own, h.ownFile)
	wrong.AcceptNoMargin, right.AcceptNoMargin = true, true

	require.ErrorContains(t, h.found(h.own, wrong), refusal)
	_, err = h.join(wrong)
	require.ErrorContains(t, err, refusal)
	require.Len(t, kit.MemberStrings(t, h.etcd.Client()), 1)
	joined, err := h.join(right)
	require.NoError(t, err)

	next := h.etcd.NewServer("next")
	_, err = h.joiner(next, h.config(next, h.otherFile)).Replace(kit.Within(t, 2*time.Minute), joined.Member.ID, next.PeerURL)
	require.ErrorContains(t, err, refusal)
	_, err = h.joiner(h.own, wrong).Restart(kit.Within(t, 2*time.Minute), h.own.PeerURL)
	require.ErrorContains(t, err, refusal)
	_, err = h.joiner(h.own, right).Restart(kit.Within(t, 2*time.Minute), h.own.PeerURL)
	require.NoError(t, err)

	after, err := os.ReadFile(h.otherFile)
	require.NoError(t, err)
	assert.Equal(t, string(before), string(after))
	h.writeToOtherCluster()
}

func TestJoinTakesFileOfOtherClusterThatWasNeverUsed(t *testing.T) {
	h := newSharedHost(t)
	_, err := h.etcd.ClientAt(h.other.ClientURL).Get(kit.Within(t, time.Minute), "health") // a health check is no use
	require.NoError(t, err)
	_, err = h.join(h.config(h.own, h.otherFile))
	assert.NoError(t, err)
}

func TestJoinTakesFileOfOtherClusterAfterItsEtcdIsStopped(t *testing.T) {
	h := newSharedHost(t)
	h.writeToOtherCluster()
	require.NoError(t, h.processes[h.otherFile].Stop(t.Context()))
	_, err := h.join(h.config(h.own, h.otherFile))
	assert.NoError(t, err)
}

// The cluster has two voters, so its quorum needs this start.
func TestStoppedVoterStartsEvenWithFileOfOtherCluster(t *testing.T) {
	h := newSharedHost(t)
	h.writeToOtherCluster()
	right := h.config(h.own, h.ownFile)
	_, err := h.join(right)
	require.NoError(t, err)
	require.NoError(t, right.Stop(t.Context()))

	_, err = h.join(h.config(h.own, h.otherFile))
	require.NoError(t, err)
	kit.RequireWritable(t, h.etcd)
}

// The new member has other ports and other data, so only the cluster ID shows that the call is correct.
func TestReplaceTakesFileOfRunningMemberOfSameCluster(t *testing.T) {
	h := newSharedHost(t)
	kit.RequireWritable(t, h.etcd)
	old, err := h.join(h.config(h.own, h.ownFile))
	require.NoError(t, err)
	for _, name := range []string{"third", "fourth"} {
		_, err := kit.JoinLearner(t, kit.Within(t, 2*time.Minute), h.etcd, h.etcd.NewServer(name))
		require.NoError(t, err)
	}

	next := h.etcd.NewServer("next")
	config := h.config(next, h.ownFile)
	config.Rejoin = true
	_, err = h.joiner(h.own, config).Replace(kit.Within(t, 2*time.Minute), old.Member.ID, next.PeerURL)
	assert.NoError(t, err)
}
