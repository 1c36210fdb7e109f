package cluster_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// withLeaderAndTwoFollowers runs test in virtual time. The leader is member 1.
func withLeaderAndTwoFollowers(t *testing.T, test func(*testing.T, *clustertest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		test(t, clustertest.New("http://a:2380", "http://b:2380", "http://c:2380"))
	})
}

func TestLookFailsAfterTwoRequestsIfLeaderNeverReturnsList(t *testing.T) {
	withLeaderAndTwoFollowers(t, func(t *testing.T, fake *clustertest.Cluster) {
		fake.Deny(clustertest.OpList, rpctypes.ErrLeaderChanged)
		began := time.Now()
		_, err := cluster.Look(t.Context(), fake)
		require.ErrorIs(t, err, cluster.ErrNoList)
		assert.LessOrEqual(t, fake.Count(clustertest.OpList), 2)
		assert.Less(t, time.Since(began), time.Second)
	})
}

func TestLookWithoutQuorumRequestsListOnce(t *testing.T) {
	withLeaderAndTwoFollowers(t, func(t *testing.T, fake *clustertest.Cluster) {
		fake.Kill(1)
		fake.Kill(2)
		time.Sleep(time.Minute)
		s, err := cluster.Look(t.Context(), fake)
		require.NoError(t, err)
		assert.True(t, s.NoQuorum)
		assert.Equal(t, 1, fake.Count(clustertest.OpList))
	})
}

func TestLookKeepsFirstErrorIfDeadlineIsTooShortForSecondRead(t *testing.T) {
	withLeaderAndTwoFollowers(t, func(t *testing.T, fake *clustertest.Cluster) {
		fake.FaultAll(clustertest.OpList, clustertest.Fault{Hang: true})
		fake.FaultNext(clustertest.OpList, clustertest.Fault{Before: rpctypes.ErrLeaderChanged})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := cluster.Look(ctx, fake)
		require.ErrorIs(t, err, cluster.ErrNoList)
		require.ErrorIs(t, err, rpctypes.ErrLeaderChanged)
		assert.NoError(t, ctx.Err(), "the caller must have time left to report the error")
	})
}

// An operation has its own loop, with pauses and events.
func TestLookerRequestsFailingListOnce(t *testing.T) {
	withLeaderAndTwoFollowers(t, func(t *testing.T, fake *clustertest.Cluster) {
		fake.Deny(clustertest.OpList, rpctypes.ErrLeaderChanged)
		looker := cluster.NewLooker(t.Context(), fake, func() {})
		defer looker.Close()
		_, err := looker.Look(t.Context(), true)
		require.ErrorIs(t, err, cluster.ErrNoList)
		assert.True(t, looker.AwaitsList)
		assert.Equal(t, 1, fake.Count(clustertest.OpList))
	})
}

func TestLookDuringElectionReturnsNewLeader(t *testing.T) {
	for _, delay := range []time.Duration{0, 500 * time.Millisecond} {
		withLeaderAndTwoFollowers(t, func(t *testing.T, fake *clustertest.Cluster) {
			fake.Kill(1)
			time.Sleep(delay)
			s, err := cluster.Look(t.Context(), fake)
			require.NoError(t, err, "after %s", delay)
			assert.EqualValues(t, 2, s.Leader)
			assert.Zero(t, s.Margin())
			require.Len(t, s.Ailing(), 1)
		})
	}
}

func TestLookFailsDuringLongElectionAndAwaitOutlastsIt(t *testing.T) {
	withLeaderAndTwoFollowers(t, func(t *testing.T, fake *clustertest.Cluster) {
		fake.Timing.Election = 10 * time.Second
		fake.Kill(1)
		_, err := cluster.Look(t.Context(), fake)
		require.ErrorIs(t, err, cluster.ErrNoList)
		s, err := cluster.Await(t.Context(), fake)
		require.NoError(t, err)
		assert.EqualValues(t, 2, s.Leader)
	})
}

func TestLookReportsCancellationDuringSecondRead(t *testing.T) {
	withLeaderAndTwoFollowers(t, func(t *testing.T, fake *clustertest.Cluster) {
		fake.FaultAll(clustertest.OpList, clustertest.Fault{Hang: true})
		fake.FaultNext(clustertest.OpList, clustertest.Fault{Before: rpctypes.ErrLeaderChanged})
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		_, err := cluster.Look(ctx, fake)
		assert.ErrorIs(t, err, context.Canceled)
	})
}
