package member_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func directJoiner(t *testing.T, fake *clustertest.Cluster, change ...func(*member.Config)) *member.VotingJoiner {
	host := fake.Host(newPeerURL)
	config := member.Config{Start: host.Start, Stop: host.Stop, Exited: host.Exited, DataDir: host, StallTimeout: time.Minute}
	for _, f := range change {
		f(&config)
	}
	j, err := member.NewVotingJoiner(fake, joinerName, config)
	require.NoError(t, err)
	return j
}

func TestVotingJoinerAddsNoVoterBesideVoterThatHasJustBeenCutOff(t *testing.T) {
	for _, accepts := range []bool{false, true} {
		t.Run(fmt.Sprintf("AcceptNoMargin=%t", accepts), func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				fake.Timing.Election = time.Hour // the voter keeps reporting its leader
				fake.CutPeer(3)
				events := eventTexts{}
				j := directJoiner(t, fake, func(c *member.Config) { c.AcceptNoMargin, c.Observe = accepts, events.observe })
				_, err := j.Join(ctx, newPeerURL)
				require.ErrorIs(t, err, member.ErrQuorumAtRisk)
				assert.ErrorContains(t, err, "after the add, writes would wait for voter 3")
				assert.Zero(t, fake.Count(clustertest.OpAdd))
				assert.Len(t, events[member.Adding], 1)

				fake.HealPeer(3)
				require.NoError(t, errorOf(j.Join(ctx, newPeerURL)))
				assert.False(t, fake.QuorumLost())
			})
		})
	}
}

func TestVotingJoinerAddsVoterBesideCutOffVoterThatTheQuorumDoesNotNeed(t *testing.T) {
	withVoters(t, 5, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.CutPeer(5)
		require.NoError(t, errorOf(directJoiner(t, fake).Join(ctx, newPeerURL)))
		assert.False(t, fake.QuorumLost())
	})
}

func TestVotingJoinerRestoresQuorumIfVoterIsCutOffDuringAdd(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.FaultNext(clustertest.OpAdd, clustertest.Fault{OnCall: func() { fake.CutPeer(3) }})
		require.NoError(t, errorOf(directJoiner(t, fake).Join(ctx, newPeerURL)))
		assert.True(t, fake.HasQuorum())
	})
}

// The new server would exit, because it reads the member list from the lowest peer URL.
func TestVotingJoinerStartsNoServerWhoseFirstPeerLacksItsEntry(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetLeader(2)
		time.Sleep(time.Minute)
		fake.FaultNext(clustertest.OpAdd, clustertest.Fault{OnCall: func() { fake.CutPeer(1) }})
		fake.OwnEndpoints("http://10.0.0.2:2379")
		_, err := directJoiner(t, fake).Join(ctx, newPeerURL)
		require.ErrorContains(t, err, "the new server would contact it first")
		assert.Zero(t, fake.Count(clustertest.OpStart))
	})
}

// withLargeDatabase runs a subtest for a release with the quota in its status, and for one that has it only in its metrics.
func withLargeDatabase(t *testing.T, quota int64, test func(*testing.T, context.Context, *clustertest.Cluster)) {
	for _, release := range []string{"3.5.37", "3.6.18"} {
		t.Run(release, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				fake.SetVersion(0, release)
				fake.SetDatabase(100 << 20)
				fake.Host(newPeerURL).SetQuota(quota)
				test(t, ctx, fake)
			})
		})
	}
}

func TestVotingJoinerFailsIfQuotaOfItsVoterIsTooSmall(t *testing.T) {
	withLargeDatabase(t, 50<<20, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		_, err := directJoiner(t, fake).Join(ctx, newPeerURL)
		require.ErrorIs(t, err, member.ErrQuota)
		assert.Contains(t, hintOf(t, err), "call Restart")
		assert.Len(t, fake.LiveVoters(), 4)

		fake.Host(newPeerURL).SetQuota(200 << 20)
		assert.NoError(t, errorOf(directJoiner(t, fake).Restart(ctx, newPeerURL)))
	})
}

func TestVotingJoinerSucceedsIfQuotaOfItsVoterSuffices(t *testing.T) {
	withLargeDatabase(t, 200<<20, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		assert.NoError(t, errorOf(directJoiner(t, fake).Join(ctx, newPeerURL)))
	})
}

// The metrics become readable only after the promotion. Since 3.6, the status shows the quota earlier.
func TestJoinFailsIfTooSmallQuotaAppearsAfterPromotion(t *testing.T) {
	withLargeDatabase(t, 50<<20, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SnapshotJoin(true)
		fake.Deny(clustertest.OpMetrics, errors.New("connection refused"))
		_, err := joinerAt(t, fake, joinerName, newPeerURL, func(c *member.Config) {
			c.Observe = func(e member.Event) {
				if e.Kind == member.GotVote {
					fake.ClearFaults()
				}
			}
		}).Join(ctx, newPeerURL)
		assert.ErrorIs(t, err, member.ErrQuota)
		statusHasQuota := strings.HasSuffix(t.Name(), "3.6.18")
		assert.Equal(t, statusHasQuota, fake.Count(clustertest.OpPromote) == 0, err)
	})
}

// A read of the cluster does not wait for a learner's status, so the checks before the promotion get the first one.
func TestLearnerWithTooSmallQuotaIsNotPromotedIfItsFirstStatusIsLate(t *testing.T) {
	for _, voters := range []cluster.ID{1, 3} { // the checks ask the client port for different reasons
		withVoters(t, voters, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			fake.SetVersion(0, "3.6.18")
			fake.Host(newPeerURL).SetQuota(50 << 20)
			id := addStandby(t, fake, joinerName, newPeerURL)
			fake.SetDatabase(100 << 20)
			fake.Deny(clustertest.OpMetrics, errors.New("connection refused"))
			fake.FaultNext(clustertest.OpStatus, clustertest.Fault{At: id, Slow: 1500 * time.Millisecond})
			_, err := learner.Promote(ctx, fake, id, member.Config{})
			require.ErrorIs(t, err, member.ErrQuota, voters)
			assert.Zero(t, fake.Count(clustertest.OpPromote), voters)
		})
	}
}

func TestJoinOfEstablishedVoterOnlyWarnsOfItsNoSpaceAlarm(t *testing.T) {
	withLargeDatabase(t, 200<<20, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		joined, err := directJoiner(t, fake).Join(ctx, newPeerURL)
		require.NoError(t, err)
		fake.SetAlarm(joined.Member.ID, "NOSPACE")
		var warnings []string
		require.NoError(t, errorOf(directJoiner(t, fake, collectWarnings(&warnings)).Join(ctx, newPeerURL)))
		assert.Contains(t, fmt.Sprint(warnings), "raised NOSPACE")
	})
}
