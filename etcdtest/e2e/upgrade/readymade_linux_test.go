package upgrade_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/etcdtools"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// These tests upgrade a voter with the ready-made hooks.

// readyMadeJoiner returns a joiner that stops s, and starts a release on its data.
func readyMadeJoiner(t *testing.T, c *etcdtest.Cluster, s *etcdtest.Server, release string, endpoints ...*etcdtest.Server) *learner.LearnerJoiner {
	t.Helper()
	dir := t.TempDir()
	etcd := &manifest.Process{Program: filepath.Join(dir, "etcd"), Log: filepath.Join(dir, "log"), StopWithin: 2 * time.Second}
	require.NoError(t, os.Symlink(etcdtest.Binary(t, release), etcd.Program))
	t.Cleanup(func() { _ = etcd.Stop(context.WithoutCancel(t.Context())) })
	config := manifest.Spec{
		Version: version.MustParse(release), DataDir: s.Dir, MetricsURLs: []string{s.MetricsURL},
		AdvertiseClientURLs: []string{s.ClientURL}, ListenClientURLs: []string{s.ClientURL},
	}.Process(filepath.Join(dir, "etcd.yaml"), etcd)
	config.Observe, config.ReadWithin = kit.LogEvents(t), 2*time.Second
	config.Stop = func(context.Context) error { s.Stop(); return nil }
	cli := cluster.NewClient(c.ClientFor(endpoints...), cluster.ClientConfig{})
	t.Cleanup(cli.Close)
	joiner, err := learner.NewJoiner(cli, s.Name, config)
	require.NoError(t, err)
	return joiner
}

func TestRestartRefusesEtcd36UntilVotersThatAreRecordedAsRemovedHaveNewIDs(t *testing.T) {
	level.Need(t, level.Large)
	c, servers := growOnEtcd34(t)
	rollOut(t, c, servers, etcd35, "--snapshot-count=1")
	zombies, first := loggedAsZombies(servers), servers[0]
	require.NotEmpty(t, zombies)
	kit.RequireWritable(t, c)
	upgrade := func() error {
		_, err := readyMadeJoiner(t, c, first, etcd36, servers...).Restart(kit.Within(t, 2*time.Minute), first.PeerURL)
		return err
	}

	err := upgrade()
	require.Regexp(t, kit.IDOf(zombies[0]).String()+".* as removed.*was not restarted. Next: install etcd 3.5 again", err)
	require.False(t, member.Retryable(err))
	requireEachWritable(t, c, servers...)

	t.Log("the database now records the former IDs as removed, and is written during the check")
	replaceInPlace(t, c, zombies)
	writers := c.WritersEvery(1, 20*time.Millisecond)
	require.NoError(t, upgrade())
	requireEachWritable(t, c, servers[1:]...)
	kit.RequireNoLostWrite(t, writers)
}

func TestRestartWithEtcd35AcceptsVotersThatAreRecordedAsRemoved(t *testing.T) {
	level.Need(t, level.Large)
	c, servers := growOnEtcd34(t)
	rollOut(t, c, servers, etcd35, "--snapshot-count=1")
	require.NotEmpty(t, loggedAsZombies(servers))
	kit.RequireWritable(t, c)
	_, err := readyMadeJoiner(t, c, servers[0], etcd35, servers...).Restart(requestCtx(t), servers[0].PeerURL)
	require.NoError(t, err)
	requireEachWritable(t, c, servers[1:]...)
}

// The only endpoint is the stopped voter's own, as with the command's default.
func TestStartOfStoppedVoterRefusesEtcd36IfUnlistedServerRunsEtcd34(t *testing.T) {
	level.Need(t, level.Large)
	c := start(t, 3, etcd34)
	kit.RequireWritable(t, c)
	followers := kit.Followers(c)
	s, others := followers[0], []*etcdtest.Server{followers[1], c.Leader()}
	s.Stop()
	assert.Zero(t, formatOf(t, s).Oldest)

	joiner := readyMadeJoiner(t, c, s, etcd36, s)
	for _, call := range []func(context.Context, string) (member.Result, error){joiner.Join, joiner.Restart} {
		_, err := call(requestCtx(t), s.PeerURL)
		require.ErrorIs(t, err, member.ErrSkew)
		assert.Regexp(t, "runs 3.4.*Next: install etcd 3.5", err)
		requireEachWritable(t, c, others...)
	}
	_, err := readyMadeJoiner(t, c, s, etcd35, s).Restart(requestCtx(t), s.PeerURL)
	require.NoError(t, err)
}

func TestStartOfStoppedVoterWithEtcd36RestoresQuorumOfUnlistedServerOfEtcd35(t *testing.T) {
	level.Need(t, level.Large)
	c := start(t, 3, etcd35)
	servers := c.Servers()
	for _, s := range servers {
		_, err := s.WaitLog(requestCtx(t), `"cluster-version":"3.5"`)
		require.NoError(t, err)
	}
	kit.RequireWritable(t, c)
	s := servers[0]
	s.Stop()
	servers[1].Stop()
	assert.Zero(t, formatOf(t, s).Oldest)
	_, err := readyMadeJoiner(t, c, s, etcd36, s).Join(kit.Within(t, 2*time.Minute), s.PeerURL)
	require.NoError(t, err)
	requireEachWritable(t, c, servers[2])
}

// The snapshot records an ID as removed, and the restore gives that ID to a voter again.
func TestRestartWithEtcd36AcceptsRestoredClusterWhoseIDsRepeat(t *testing.T) {
	level.Need(t, level.Large)
	c := start(t, 3, etcd35)
	servers := c.Servers()
	restoreFromFirst(t, servers)
	id := kit.IDOf(servers[1])
	replaceInPlace(t, c, servers[1:2])
	restoreFromFirst(t, servers)
	require.Equal(t, id, kit.IDOf(servers[1]))
	_, err := readyMadeJoiner(t, c, servers[0], etcd36, servers...).Restart(kit.Within(t, 2*time.Minute), servers[0].PeerURL)
	require.NoError(t, err)
	requireEachWritable(t, c, servers[1:]...)
}

// restoreFromFirst restores all servers of 3.5 from the database of the first one.
func restoreFromFirst(t *testing.T, servers []*etcdtest.Server) {
	t.Helper()
	var members []string
	for _, s := range servers {
		s.Stop()
		members = append(members, s.Name+"="+s.PeerURL)
	}
	initialCluster, snapshot := strings.Join(members, ","), filepath.Join(t.TempDir(), "db")
	data, err := os.ReadFile(filepath.Join(servers[0].Dir, "member", "snap", "db"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(snapshot, data, 0o600))
	for _, s := range servers {
		require.NoError(t, os.RemoveAll(s.Dir))
		out, err := exec.CommandContext(t.Context(), etcdtools.Restorer(t, etcd35), "snapshot", "restore", snapshot, "--skip-hash-check",
			"--data-dir", s.Dir, "--name", s.Name, "--initial-cluster", initialCluster, "--initial-advertise-peer-urls", s.PeerURL).CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.NoError(t, s.Start(initialCluster))
	}
	for _, s := range servers {
		require.NoError(t, s.WaitServing(requestCtx(t)))
	}
}
