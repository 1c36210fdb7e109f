package member_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRestartTransfersOnlyOwnLeadershipBeforeStop(t *testing.T) {
	for id, transfers := range map[cluster.ID]int{1: 1, 2: 0} {
		withRollout(t, fmt.Sprint("member ", id), 3, func(t *testing.T, r *rollout) {
			events := eventTexts{}
			r.change = func(_ cluster.ID, c *member.Config) {
				stop := c.Stop
				c.Observe = events.observe
				c.Stop = func(ctx context.Context) error {
					assert.NotEqual(t, id, r.Leader())
					return stop(ctx)
				}
			}
			require.NoError(t, r.restart(t.Context(), id))
			assert.Equal(t, transfers, r.Count(clustertest.OpMoveLeader))
			assert.Len(t, events[member.Moving], transfers)
		})
	}
}

func TestRestartContinuesAfterFailedTransfer(t *testing.T) {
	for name, fault := range map[string]clustertest.Fault{"denied": {Before: rpctypes.ErrPermissionDenied}, "no response": {Hang: true}} {
		withRollout(t, name, 3, func(t *testing.T, r *rollout) {
			events := eventTexts{}
			r.change = func(_ cluster.ID, c *member.Config) { c.Observe = events.observe }
			r.FaultNext(clustertest.OpMoveLeader, fault)
			require.NoError(t, r.restart(t.Context(), 1))
			assert.Regexp(t, "transfer the leadership .* failed.*(permission denied|deadline)", events.warnings())
			assert.Equal(t, 1, r.Count(clustertest.OpMoveLeader))
			assert.EqualValues(t, 1, r.starts.Load())
		})
	}
}

// The lock expires while Observe blocks, so the stop needs a new turn.
func TestRolloutKeepsQuorumIfObserveBlocksAtTransfer(t *testing.T) {
	withRollout(t, "two minutes", 3, func(t *testing.T, r *rollout) {
		r.change = func(_ cluster.ID, c *member.Config) {
			c.Observe = func(e member.Event) {
				if e.Kind == member.Moving {
					time.Sleep(2 * time.Minute)
				}
			}
		}
		require.NoError(t, r.restartAll())
		assert.EqualValues(t, 3, r.starts.Load())
		assert.False(t, r.QuorumLost())
	})
}

func TestFailedTransferLeavesTimeForStopIfEndpointTimeoutIsLong(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.FaultAll(clustertest.OpMoveLeader, clustertest.Fault{Hang: true})
		slowStop := func(context.Context) error { time.AfterFunc(31*time.Second, func() { fake.Kill(1) }); return nil }
		host, patient := fake.HostOf(1), fake.With(cluster.ClientConfig{EndpointTimeout: 30 * time.Second})
		joiner, err := learner.NewJoiner(patient, "m1", member.Config{Start: host.Start, Stop: slowStop, Exited: host.Exited, DataDir: host})
		require.NoError(t, err)
		_, err = joiner.Restart(ctx, peerURL(1))
		assert.NoError(t, err)
	})
}

// docs/procedures/changes.md advises this order, because each transfer can drop writes.
func TestRolloutWithLeaderLastTransfersOnce(t *testing.T) {
	for _, voters := range []cluster.ID{3, 5} {
		withRollout(t, voters.String(), int(voters), func(t *testing.T, r *rollout) {
			for id := voters; id > 0; id-- { // voter 1 leads
				require.NoError(t, r.restart(t.Context(), id))
			}
			assert.Equal(t, 1, r.Count(clustertest.OpMoveLeader))
		})
	}
}
