package member_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/member"
)

// These tests show why a call releases the lock for removals with one request, and why a failed stop keeps that lock.

const opUnlock clustertest.Op = "unlock"

// withEachLockHolder runs a test for each call that takes the lock.
func withEachLockHolder(t *testing.T, name string, test func(t *testing.T, r *rollout, call func(context.Context) error)) {
	withRollout(t, name+"/Remove", 5, func(t *testing.T, r *rollout) {
		test(t, r, func(ctx context.Context) error { return member.Remove(ctx, r.Cluster, 3, member.Config{}) })
	})
	withRollout(t, name+"/Restart", 5, func(t *testing.T, r *rollout) {
		test(t, r, func(ctx context.Context) error { return r.restart(ctx, 3) })
	})
}

// The release takes effect, another caller takes the lock, and the response is lost.
func TestReleaseWithUnknownResultLeavesLockOfNextHolder(t *testing.T) {
	for _, fault := range []clustertest.Fault{
		{HangAfter: true}, {After: rpctypes.ErrTimeout}, {After: rpctypes.ErrLeaderChanged}, {After: errors.New("connection reset by peer")},
	} {
		withEachLockHolder(t, fmt.Sprint(fault.After), func(t *testing.T, r *rollout, call func(context.Context) error) {
			lock := func() error { return r.LockRemovals(t.Context(), cluster.Target{}, time.Hour) }
			fault.OnDone = func() { assert.NoError(t, lock()) }
			r.FaultNext(opUnlock, fault)
			require.NoError(t, call(t.Context()))
			assert.ErrorIs(t, lock(), rpctypes.ErrLeaseExist)
		})
	}
}

func TestCallSucceedsAfterOneRequestIfReleaseIsRejected(t *testing.T) {
	withEachLockHolder(t, "no leader", func(t *testing.T, r *rollout, call func(context.Context) error) {
		r.FaultAll(opUnlock, clustertest.Fault{Before: rpctypes.ErrNoLeader})
		require.NoError(t, call(t.Context()))
		assert.Equal(t, 1, r.Count(opUnlock))
	})
}

// The cluster has no quorum until the caller repairs this voter, so a late error would prolong the outage.
func TestFailedRestartWithoutQuorumDoesNotWaitForRelease(t *testing.T) {
	for _, voters := range []int{1, 2, 3} {
		withRollout(t, "", voters, func(t *testing.T, r *rollout) {
			var failed time.Time
			r.change = func(_ cluster.ID, c *member.Config) {
				c.AcceptNoMargin, c.WriteTimeout = true, time.Minute
				c.Start = func(context.Context, member.StartSpec) error {
					if voters == 3 {
						r.Kill(2)
						time.Sleep(5 * time.Second)
					}
					failed = time.Now()
					return errors.New("invalid setting")
				}
			}
			require.ErrorIs(t, r.restart(t.Context(), cluster.ID(voters)), member.ErrHook)
			assert.Less(t, time.Since(failed), 5*time.Second)
		})
	}
}

// The stop hook asks the former supervisor to end etcd, which takes some seconds. It then calls the
// ready-made hook of Spec.Process, which finds a server that it has not started.
func TestRolloutStopsOneVoterIfWrapperHasAskedAnotherSupervisorToStopEtcd(t *testing.T) {
	withRollout(t, "", 3, func(t *testing.T, r *rollout) {
		r.change = func(_ cluster.ID, c *member.Config) {
			askSupervisor := c.Stop
			c.Stop = func(ctx context.Context) error {
				return errors.Join(askSupervisor(ctx), reason.Within(hostfile.ErrNotStopped, errors.New("another process uses the data")))
			}
		}
		require.ErrorIs(t, r.restartAll(), member.ErrHook)
		time.Sleep(time.Minute)
		assert.EqualValues(t, 1, r.stops.Load())
		assert.Len(t, r.LiveVoters(), 2)
	})
}
