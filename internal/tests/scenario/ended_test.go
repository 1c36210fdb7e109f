package scenario_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// The context ends between the cluster read and the write.
func TestJoinSendsNoAddAfterContextIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := join(ctx, fake, d, "new", func(c *member.Config) {
			c.MayAdd = func(context.Context, cluster.Member) error { cancel(); return nil }
		})
		require.ErrorIs(t, err, context.Canceled)
		var join *member.JoinError
		require.ErrorAs(t, err, &join)
		assert.False(t, join.Changed)
		assert.Zero(t, fake.Count(clustertest.OpAdd))
	})
}

// The context ends during a retry. The error must still contain etcd's refusal and name the
// disconnected voter.
func TestCancelledRetryKeepsEarlierReason(t *testing.T) {
	ops := []clustertest.Op{clustertest.OpList, clustertest.OpStatus, clustertest.OpMetrics, clustertest.OpAdd}
	for _, op := range ops {
		t.Run(string(op), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				fake.Kill(2)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				_, err := join(ctx, fake, d, "new", func(c *member.Config) {
					c.Observe = func(e member.Event) {
						if e.Kind == member.Waiting {
							fake.FaultAll(op, clustertest.Fault{OnCall: cancel, Hang: true})
						}
					}
				})
				require.ErrorIs(t, err, context.Canceled)
				require.ErrorIs(t, err, cluster.ErrUnhealthy)
				assert.Contains(t, err.Error(), "is not connected to voter 2")
			})
		})
	}
}
