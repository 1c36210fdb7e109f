package facts_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// withoutPeerAccess runs a test with each kind of client that cannot use the peer ports.
func withoutPeerAccess(t *testing.T, flag etcdtest.Option, test func(*testing.T, *etcdtest.Cluster, cluster.ClientConfig)) {
	t.Parallel()
	for name, skipPeer := range map[string]bool{"SkipPeer": true, "no peer certificate": false} {
		t.Run(name, func(t *testing.T) {
			c := kit.StartSlow(t, 1, etcdtest.WithTLS(), flag)
			test(t, c, cluster.ClientConfig{ClientTLS: c.ClientTLS(), SkipPeer: skipPeer})
		})
	}
}

func TestJoinNamesMissingSettingIfNoPortOfLearnerAllowsItsCheck(t *testing.T) {
	withoutPeerAccess(t, kit.OnlyGRPC("https"), func(t *testing.T, c *etcdtest.Cluster, reach cluster.ClientConfig) {
		client, s := cluster.NewClient(c.Client(), reach), c.NewServer("new")
		var warned kit.Warnings
		_, err := kit.JoinWith(t, kit.Within(t, 15*time.Second), kit.AsLearner, client, s, warned.Record)
		assert.Regexp(t, "--listen-client-http-urls like the voters.*Config.MetricsURL", warned.String())
		require.Regexp(t, "--listen-client-http-urls.*Next: set Config.MetricsURL", err)

		warned.Reset()
		_, err = kit.JoinWith(t, kit.Within(t, time.Minute), kit.AsLearner, client, s, warned.Record,
			func(c *member.Config) { c.MetricsURL = s.MetricsURL })
		require.NoError(t, err)
		assert.NotContains(t, warned.String(), "like the voters")
	})
}

// The flag is a setting of each server, so the voters' client ports prove nothing about the learner's.
func TestJoinSucceedsWithoutPeerAccessIfOnlyVotersServeOnlyGRPC(t *testing.T) {
	withoutPeerAccess(t, etcdtest.ForVoter(1, kit.OnlyGRPC("https")), func(t *testing.T, c *etcdtest.Cluster, reach cluster.ClientConfig) {
		_, err := kit.JoinWith(t, kit.Within(t, time.Minute), kit.AsLearner, cluster.NewClient(c.Client(), reach), c.NewServer("new"))
		assert.NoError(t, err)
	})
}

func TestJoinSucceedsWithoutPeerAccessAndMetricsURLIfItNeedsNoCheck(t *testing.T) {
	t.Parallel()
	for name, join := range map[string]func(*testing.T, context.Context, *etcdtest.Cluster, *etcdtest.Server, cluster.ClientConfig) error{
		"another caller promotes": func(t *testing.T, ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server, reach cluster.ClientConfig) error {
			spec, err := learner.Add(ctx, cluster.NewClient(c.Client(), reach), s.Name, s.PeerURL, member.Config{})
			require.NoError(t, err)
			require.NoError(t, s.Start(spec.InitialCluster))
			_, err = learner.Promote(ctx, kit.NewClient(c), spec.MemberID, member.Config{ReadWithin: 2 * time.Second})
			return err
		},
		"Alive hook": func(t *testing.T, ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server, reach cluster.ClientConfig) error {
			reach.Alive = func(context.Context, cluster.Member) (cluster.Liveness, error) {
				if !s.Running() || len(s.LogLines("ready to serve client requests")) == 0 {
					return cluster.Unknown, nil
				}
				return cluster.Alive, nil
			}
			_, err := kit.JoinWith(t, ctx, kit.AsLearner, cluster.NewClient(c.Client(), reach), s)
			return err
		},
		"VotingJoiner": func(t *testing.T, ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server, reach cluster.ClientConfig) error {
			_, err := kit.JoinWith(t, ctx, kit.AsVoter, cluster.NewClient(c.Client(), reach), s, func(c *member.Config) { c.AcceptNoMargin = true })
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := kit.StartSlow(t, 1, etcdtest.WithTLS(), kit.OnlyGRPC("https"))
			reach := cluster.ClientConfig{ClientTLS: c.ClientTLS(), SkipPeer: true}
			assert.NoError(t, join(t, kit.Within(t, time.Minute), c, c.NewServer("new"), reach))
		})
	}
}

func TestGhostsAreKeptAndDeadVoterRemovedIfClientPortsServeOnlyGRPC(t *testing.T) {
	c := kit.StartSlow(t, 4, etcdtest.WithVersion("3.6.18"), etcdtest.WithTLS(), kit.OnlyGRPC("https"), etcdtest.WithElectionTimeout(3*time.Second))
	ghosts := []cluster.Member{
		{ID: 1, Name: "voter", PeerURLs: c.NewServer("voter").PeerURLs()},
		{ID: 2, Name: "learner", PeerURLs: c.NewServer("learner").PeerURLs(), Learner: true},
	}
	kit.RestartWithGhosts(t, c, "", ghosts...)
	dead := kit.Followers(c)[0]
	id := kit.IDOf(dead)
	client := cluster.NewClient(kit.RootClient(t, c, c.Leader()), cluster.ClientConfig{ClientTLS: c.ClientTLS(), PeerTLS: c.PeerTLS()})
	s, err := cluster.Look(kit.Within(t, time.Minute), client)
	require.NoError(t, err)
	require.Empty(t, s.Ghosts(), "the leader's raft status is unreadable")
	for _, ghost := range ghosts {
		require.ErrorIs(t, member.Remove(kit.Within(t, time.Minute), client, ghost.ID, member.Config{}), member.ErrHazard)
	}
	dead.Kill()
	require.NoError(t, member.Remove(kit.Within(t, time.Minute), client, id, member.Config{}))
	kit.RequireWritable(t, c)
}

func TestJoinNamesTheFlagAndRejoinSucceedsIfClientPortsServeOnlyGRPC(t *testing.T) {
	c := kit.StartSlow(t, 2, etcdtest.WithVersion("3.5.37"), kit.OnlyGRPC("http"), etcdtest.WithElectionTimeout(3*time.Second))
	s := c.NewServer("new")
	var warned kit.Warnings
	_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, s, warned.Record)
	require.NoError(t, err)
	assert.Regexp(t, "--enable-v2.*--listen-client-http-urls", warned.String())
	assert.Regexp(t, "unproven.*--listen-client-http-urls.*Config.MetricsURL", warned.String())

	s.Kill()
	s.Wipe()
	_, err = kit.JoinLearner(t, kit.Within(t, time.Minute), c, s, kit.OnDisk(s), func(c *member.Config) { c.Rejoin = true })
	assert.NoError(t, err)
}
