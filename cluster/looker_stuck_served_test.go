package cluster_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
)

// The stages of a stagedCluster.
const (
	united     = iota
	splitOff   // voter 3 leads a second cluster in a later term
	leaderHung // leader 1 hangs, and the others have elected voter 2
)

type stagedCluster struct {
	wrap.Cluster
	stage *atomic.Int32
}

func (c stagedCluster) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	st, err := c.Cluster.Status(ctx, at)
	st.Leader, st.Term = 1, 5
	switch stage := c.stage.Load(); {
	case stage == splitOff && st.ID == 3:
		st.Leader, st.Term = 3, 6
	case stage == leaderHung && st.ID != 1:
		st.Leader, st.Term = 2, 6
	}
	return st, err
}

func (c stagedCluster) List(ctx context.Context, from ...cluster.Target) (cluster.List, error) {
	if c.stage.Load() == leaderHung && len(from) == 1 && from[0].ID == 1 {
		<-ctx.Done()
		return cluster.List{}, ctx.Err()
	}
	return c.Cluster.List(ctx, from...)
}

// The leader serves reads during the split. Its disk hangs after the repair, in the same term.
func TestHungLeaderIsNoSecondClusterAfterRepairedSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
		client := stagedCluster{fake, new(atomic.Int32)}
		looker := cluster.NewLooker(t.Context(), client, func() {})
		defer looker.Close()
		read := func(stage int32) error {
			client.stage.Store(stage)
			fake.Put(5)
			_, err := looker.Look(within(t, time.Minute), true)
			return err
		}
		require.NoError(t, read(united))
		require.ErrorIs(t, read(splitOff), cluster.ErrDiverged)
		require.NoError(t, read(united))
		require.NoError(t, read(leaderHung))
	})
}
