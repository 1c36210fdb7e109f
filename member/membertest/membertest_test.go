//nolint:staticcheck // These tests use the deprecated names, as earlier programs do.
package membertest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/member/membertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const peerURL = "http://d:2380"

// withCluster runs test in virtual time, with three voters and the hooks of a fourth host.
func withCluster(t *testing.T, test func(*testing.T, *membertest.Cluster, member.Config)) {
	synctest.Test(t, func(t *testing.T) {
		c := membertest.New("http://a:2380", "http://b:2380", "http://c:2380")
		host := c.Host(peerURL)
		test(t, c, member.Config{
			Start: host.Start, Stop: host.Stop, DataDir: host,
			Exited: func(ctx context.Context) *member.ExitError { return host.Exited(ctx) },
		})
	})
}

func newJoiner(t *testing.T, client member.Client, config member.Config) *learner.LearnerJoiner {
	j, err := learner.NewJoiner(client, "m4", config)
	require.NoError(t, err)
	return j
}

func TestJoinAndLeaveSucceedWithDeprecatedAPI(t *testing.T) {
	withCluster(t, func(t *testing.T, c *membertest.Cluster, config member.Config) {
		var kinds []member.Kind
		config.Observe = func(e member.Event) { kinds = append(kinds, e.Kind) }
		result, err := newJoiner(t, c, config).Join(t.Context(), peerURL)
		require.NoError(t, err)
		require.NoError(t, member.Leave(t.Context(), c, result.Member.ID, config))
		assert.Subset(t, kinds, []member.Kind{member.Added, member.GotVote, member.Removed})
		assert.Equal(t, 1, c.Count(membertest.OpStop))
		assert.Len(t, c.Members(), 3)
	})
}

func TestVotingJoinAndRemoveSucceedWithDeprecatedAPI(t *testing.T) {
	withCluster(t, func(t *testing.T, c *membertest.Cluster, config member.Config) {
		j, err := member.NewVotingJoiner(c, "m4", config)
		require.NoError(t, err)
		_, err = j.Join(t.Context(), peerURL)
		require.NoError(t, err)
		require.NoError(t, member.Remove(t.Context(), c, member.ID(3), member.Config{}))
		assert.Zero(t, c.Count(membertest.OpPromote))
		assert.Len(t, c.LiveVoters(), 3)
	})
}

func TestPromoteSucceedsWithDeprecatedAPI(t *testing.T) {
	withCluster(t, func(t *testing.T, c *membertest.Cluster, config member.Config) {
		spec, err := newJoiner(t, c, member.Config{}).Add(t.Context(), peerURL)
		require.NoError(t, err)
		require.NoError(t, config.Start(t.Context(), spec))
		result, err := learner.Promote(t.Context(), c, spec.MemberID, member.Config{})
		require.NoError(t, err)
		assert.Equal(t, 4, result.Voters)
	})
}

func TestJoinWithoutQuorumMatchesDeprecatedErrNoQuorum(t *testing.T) {
	withCluster(t, func(t *testing.T, c *membertest.Cluster, config member.Config) {
		c.Kill(2)
		c.Kill(3)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := newJoiner(t, c, config).Join(ctx, peerURL)
		assert.ErrorIs(t, err, member.ErrNoQuorum)
		assert.ErrorAs(t, err, new(*member.JoinError))
	})
}

func TestConfigSettleDelaysPromotionAndStillCallsMayPromote(t *testing.T) {
	withCluster(t, func(t *testing.T, c *membertest.Cluster, config member.Config) {
		refusal := errors.New("not now")
		config.Settle, config.OnFailure = time.Minute, member.Keep
		config.MayPromote = func(context.Context, member.Member) error { return refusal }
		_, err := newJoiner(t, c, config).Join(t.Context(), peerURL)
		require.ErrorIs(t, err, refusal)

		config.MayPromote = nil
		began := time.Now()
		result, err := newJoiner(t, c, config).Join(t.Context(), peerURL)
		require.NoError(t, err)
		assert.GreaterOrEqual(t, result.Promoted.Sub(began), time.Minute)
	})
}

// thirdVoter returns what a joiner with this configuration knows about member 3.
func thirdVoter(t *testing.T, c *membertest.Cluster, config member.Config) member.Seen {
	plan, err := newJoiner(t, c, config).Plan(t.Context(), peerURL)
	require.NoError(t, err)
	seen, listed := plan.Snapshot.ByID(3)
	require.True(t, listed)
	return seen
}

func TestConfigEndpointsReplacesAdvertisedURLs(t *testing.T) {
	withCluster(t, func(t *testing.T, c *membertest.Cluster, config member.Config) {
		c.Route("http://tunnel:2379", 3)
		c.SetClientURLs(3, "http://a:2379")
		require.NotEqual(t, member.ID(3), thirdVoter(t, c, config).Status.ID)
		config.Endpoints = func(m member.Member) []string {
			if m.ID == 3 {
				return []string{"http://tunnel:2379"}
			}
			return m.ClientURLs
		}
		assert.Equal(t, member.ID(3), thirdVoter(t, c, config).Status.ID)
	})
}

func TestConfigAliveIsUsedForUnreachableMember(t *testing.T) {
	withCluster(t, func(t *testing.T, c *membertest.Cluster, config member.Config) {
		c.Kill(3)
		require.NotEqual(t, member.Alive, thirdVoter(t, c, config).Liveness)
		config.Alive = func(context.Context, member.Member) (member.Liveness, error) { return member.Alive, nil }
		assert.Equal(t, member.Alive, thirdVoter(t, c, config).Liveness)
	})
}

func TestConfigEndpointTimeoutAllowsSlowReads(t *testing.T) {
	withCluster(t, func(t *testing.T, c *membertest.Cluster, config member.Config) {
		c.FaultAll(membertest.OpStatus, membertest.Fault{At: 3, Slow: 10 * time.Second})
		require.Zero(t, thirdVoter(t, c, config).Status.ID)
		config.EndpointTimeout = 5 * time.Minute
		assert.Equal(t, member.ID(3), thirdVoter(t, c, config).Status.ID)
	})
}
