package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// afterLeaderFails runs test at two moments of the election that follows each kind of failure of member 1.
func afterLeaderFails(t *testing.T, test func(*testing.T, context.Context, *clustertest.Cluster)) {
	for name, fail := range map[string]func(*clustertest.Cluster, cluster.ID){
		"killed": (*clustertest.Cluster).Kill,
		"frozen": (*clustertest.Cluster).Pause,
	} {
		for _, delay := range []time.Duration{0, 500 * time.Millisecond} {
			t.Run(name+"/"+delay.String(), func(t *testing.T) {
				withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
					fail(fake, 1)
					time.Sleep(delay)
					test(t, ctx, fake)
				})
			})
		}
	}
}

func TestReplaceOfLeaderDuringElectionSucceeds(t *testing.T) {
	afterLeaderFails(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		_, err := joinerAt(t, fake, "new", newPeerURL).Replace(ctx, 1, newPeerURL)
		require.NoError(t, err)
		assert.Len(t, fake.LiveVoters(), 3)
	})
}

func TestPlanFailsAfterTwoRequestsIfLeaderNeverReturnsList(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.Deny(clustertest.OpList, rpctypes.ErrLeaderChanged)
		_, err := joinerAt(t, fake, "new", newPeerURL).Plan(ctx, newPeerURL)
		require.ErrorIs(t, err, cluster.ErrNoList)
		assert.LessOrEqual(t, fake.Count(clustertest.OpList), 2)
	})
}

// The leader's disk hangs, so the voters report a leader and return no linearizable list.
func TestPlanWithStalledLeaderReportsNoListBeforeDeadline(t *testing.T) {
	for _, limit := range []time.Duration{2500 * time.Millisecond, 3 * time.Second, 4 * time.Second, time.Minute} {
		t.Run(limit.String(), func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
				fake.FaultAll(clustertest.OpList, clustertest.Fault{Hang: true})
				ctx, began := timeLimit(t, limit), time.Now()
				_, err := joinerAt(t, fake, "new", newPeerURL).Plan(ctx, newPeerURL)
				assert.Equal(t, member.ReasonOf(cluster.ErrNoList), member.ReasonOf(err), "%v", err)
				require.NoError(t, ctx.Err(), "the caller must have time left to report the error")
				assert.Less(t, time.Since(began), 5*time.Second)
			})
		})
	}
}

func TestPlanWithoutQuorumRequestsListOnce(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.Kill(1)
		fake.Kill(2)
		time.Sleep(time.Minute)
		plan, err := joinerAt(t, fake, "new", newPeerURL).Plan(ctx, newPeerURL)
		require.NoError(t, err)
		assert.True(t, plan.Snapshot.NoQuorum)
		assert.Equal(t, 1, fake.Count(clustertest.OpList))
	})
}

func TestPlanDuringElectionAddsLearner(t *testing.T) {
	afterLeaderFails(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		plan, err := joinerAt(t, fake, "new", newPeerURL).Plan(ctx, newPeerURL)
		require.NoError(t, err)
		assert.Equal(t, member.DoAddLearner, plan.Do)
		assert.Empty(t, fake.Writes())
	})
}

func TestPlanReplaceOfLeaderDuringElectionRemovesFirst(t *testing.T) {
	afterLeaderFails(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		plan, err := joinerAt(t, fake, "new", newPeerURL).PlanReplace(ctx, 1, newPeerURL)
		require.NoError(t, err)
		assert.Equal(t, member.RemoveFirst, plan.Order)
		assert.Empty(t, fake.Writes())
	})
}

// The host has a voter's data. If the plan lost the fact that a leader exists, it would propose a restart without a member list.
func TestPlanForVoterReportsNoListIfDeadlineEndsSecondRead(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		fake.FaultAll(clustertest.OpList, clustertest.Fault{Hang: true})
		_, err := joinerAt(t, fake, "m3", peerURL(3)).Plan(timeLimit(t, 3*time.Second), peerURL(3))
		assert.ErrorIs(t, err, cluster.ErrNoList)
	})
}
