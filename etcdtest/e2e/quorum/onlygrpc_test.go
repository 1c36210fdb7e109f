package quorum_test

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
			c := start(t, 1, etcdtest.WithTLS(), flag)
			test(t, c, cluster.ClientConfig{ClientTLS: c.ClientTLS(), SkipPeer: skipPeer})
		})
	}
}

func TestJoinNamesMissingSettingIfNoPortOfLearnerAllowsItsCheck(t *testing.T) {
	withoutPeerAccess(t, kit.OnlyGRPC("https"), func(t *testing.T, c *etcdtest.Cluster, reach cluster.ClientConfig) {
		client, s := cluster.NewClient(c.Client(), reach), c.NewServer("new")
		var warned warnings
		_, err := kit.JoinWith(t, kit.Within(t, 15*time.Second), kit.AsLearner, client, s, warned.record)
		assert.Regexp(t, "--listen-client-http-urls like the voters.*Config.MetricsURL", warned.String())
		require.Regexp(t, "--listen-client-http-urls.*Next: set Config.MetricsURL", err)

		warned.Reset()
		_, err = kit.JoinWith(t, kit.Within(t, time.Minute), kit.AsLearner, client, s, warned.record,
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
			c := start(t, 1, etcdtest.WithTLS(), kit.OnlyGRPC("https"))
			reach := cluster.ClientConfig{ClientTLS: c.ClientTLS(), SkipPeer: true}
			assert.NoError(t, join(t, kit.Within(t, time.Minute), c, c.NewServer("new"), reach))
		})
	}
}
