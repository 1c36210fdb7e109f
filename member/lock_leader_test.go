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
	"github.com/etcdjoin/etcdjoin/member"
)

// These tests combine the lock for removals with a change of the leader, which renews that lock.

const restartLockTTL = 90 * time.Second

// withEachRemovalOfLeader runs a test for each call that removes voter 1, which leads.
func withEachRemovalOfLeader(t *testing.T, name string, test func(*testing.T, *clustertest.Cluster, func(member.Config) error)) {
	for call, remove := range removals {
		t.Run(name+"/"+call, func(t *testing.T) {
			withVoters(t, 5, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				test(t, fake, func(config member.Config) error { return remove(ctx, fake, 1, config) })
			})
		})
	}
}

func assertLockIsFree(t *testing.T, fake *clustertest.Cluster) {
	t.Helper()
	time.Sleep(5 * time.Second) // for an election
	leader, _ := fake.Member(fake.Leader())
	assert.NoError(t, fake.LockRemovals(timeLimit(t, time.Minute), cluster.Target{Member: leader}, time.Second), "the lock must be free")
}

func TestRemovalOfLeaderOutwaitsAbandonedLockBeforeTransfer(t *testing.T) {
	withEachRemovalOfLeader(t, "", func(t *testing.T, fake *clustertest.Cluster, remove func(member.Config) error) {
		require.NoError(t, fake.LockRemovals(t.Context(), cluster.Target{}, restartLockTTL))
		expires := time.Now().Add(restartLockTTL)
		time.Sleep(restartLockTTL - 10*time.Second)
		var approved time.Time
		require.NoError(t, remove(member.Config{MayRemove: func(context.Context, cluster.Member) error {
			approved = time.Now()
			return nil
		}}))
		assert.Less(t, time.Since(expires), restartLockTTL/3)
		assert.True(t, approved.After(expires), "MayRemove must approve the removal after the wait")
		assert.Equal(t, 1, fake.Count(clustertest.OpMoveLeader))
		assertLockIsFree(t, fake)
	})
}

func TestRemovalOfLeaderChangesNothingIfLockStaysTaken(t *testing.T) {
	withEachRemovalOfLeader(t, "", func(t *testing.T, fake *clustertest.Cluster, remove func(member.Config) error) {
		require.NoError(t, fake.LockRemovals(t.Context(), cluster.Target{}, time.Hour))
		err := remove(member.Config{})
		require.ErrorIs(t, err, member.ErrQuorumAtRisk)
		assert.ErrorContains(t, err, "the lock for removals is taken")
		assert.ErrorContains(t, err, peerURL(1))
		assert.Zero(t, fake.Count(clustertest.OpMoveLeader))
		assert.Empty(t, fake.Writes())
	})
}

func TestRemovalOfLeaderTransfersLeadershipIfClusterGrantsNoLock(t *testing.T) {
	withEachRemovalOfLeader(t, "NOSPACE", func(t *testing.T, fake *clustertest.Cluster, remove func(member.Config) error) {
		fake.SetAlarm(1, "NOSPACE")
		events := eventTexts{}
		require.NoError(t, remove(member.Config{Observe: events.observe}))
		assert.Contains(t, events.warnings(), "without the lock")
		assert.Equal(t, 1, fake.Count(clustertest.OpMoveLeader))
	})
}

func TestRemovalOfLeaderDoesNotWaitForOwnLockAfterTransfer(t *testing.T) {
	for name, fault := range map[string]func(*clustertest.Cluster) clustertest.Fault{
		"success":       func(*clustertest.Cluster) clustertest.Fault { return clustertest.Fault{} },
		"no response":   func(*clustertest.Cluster) clustertest.Fault { return clustertest.Fault{Hang: true} },
		"lost response": func(*clustertest.Cluster) clustertest.Fault { return clustertest.Fault{After: rpctypes.ErrTimeout} },
		"leader dies": func(fake *clustertest.Cluster) clustertest.Fault {
			return clustertest.Fault{OnCall: func() { fake.Kill(1) }}
		},
		"successor dies": func(fake *clustertest.Cluster) clustertest.Fault {
			return clustertest.Fault{OnDone: func() { fake.Kill(fake.Leader()) }}
		},
	} {
		withEachRemovalOfLeader(t, name, func(t *testing.T, fake *clustertest.Cluster, remove func(member.Config) error) {
			fake.FaultNext(clustertest.OpMoveLeader, fault(fake))
			require.NoError(t, remove(member.Config{}))
			for _, call := range fake.Calls() {
				assert.NotErrorIs(t, call.Err, rpctypes.ErrLeaseExist)
			}
		})
	}
}

func TestRemovalCancelledDuringTransferReleasesLock(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		ctx, cancel := context.WithCancel(ctx)
		fake.FaultNext(clustertest.OpMoveLeader, clustertest.Fault{OnCall: cancel, Hang: true})
		require.ErrorIs(t, member.Remove(ctx, fake, 1, member.Config{}), context.Canceled)
		assertLockIsFree(t, fake)
	})
}

func TestRemovalReleasesLockIfLeaderFailsUnderIt(t *testing.T) {
	for call, remove := range removals {
		for name, fail := range map[string]func(*clustertest.Cluster){
			"dies before the last check": func(c *clustertest.Cluster) {
				c.FaultNext("lock", clustertest.Fault{OnDone: func() { c.Kill(1) }})
			},
			"dies before the request": func(c *clustertest.Cluster) {
				c.FaultNext(clustertest.OpRemove, clustertest.Fault{OnCall: func() { c.Kill(1) }})
			},
			"dies before its response": func(c *clustertest.Cluster) {
				c.FaultNext(clustertest.OpRemove, clustertest.Fault{OnDone: func() { c.Kill(1) }, After: errors.New("connection reset by peer")})
			},
			"dies, and the election takes a second round": func(c *clustertest.Cluster) {
				c.FaultNext(clustertest.OpRemove, clustertest.Fault{OnCall: func() {
					c.Kill(1)
					c.FaultNext(clustertest.OpList, clustertest.Fault{Before: rpctypes.ErrNoLeader})
				}})
			},
			"freezes before the request": func(c *clustertest.Cluster) {
				c.FaultNext(clustertest.OpRemove, clustertest.Fault{OnCall: func() { c.Pause(1) }})
			},
		} {
			t.Run(call+"/"+name, func(t *testing.T) {
				withVoters(t, 5, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
					fail(fake)
					require.NoError(t, remove(ctx, fake, 3, member.Config{}))
					for _, c := range fake.Calls() {
						assert.NotErrorIs(t, c.Err, rpctypes.ErrLeaseExist)
					}
					assertLockIsFree(t, fake)
				})
			})
		}
	}
}

func TestRestartReleasesLockIfLeaderDiesAfterStop(t *testing.T) {
	for _, at := range []member.Kind{member.Stopped, member.Served} {
		withRollout(t, fmt.Sprint(at), 5, func(t *testing.T, r *rollout) {
			r.change = func(_ cluster.ID, c *member.Config) {
				c.Observe = func(e member.Event) {
					if e.Kind == at {
						r.Kill(1)
					}
				}
			}
			require.NoError(t, r.restart(t.Context(), 3))
			require.Len(t, r.LiveVoters(), 4)
			assertLockIsFree(t, r.Cluster)
		})
	}
}

func TestFailedRestartReleasesLockIfLeaderHasDied(t *testing.T) {
	withRollout(t, "", 5, func(t *testing.T, r *rollout) {
		r.change = func(_ cluster.ID, c *member.Config) {
			c.Start = func(context.Context, member.StartSpec) error { r.Kill(1); return errors.New("invalid setting") }
		}
		require.ErrorIs(t, r.restart(t.Context(), 3), member.ErrHook)
		assertLockIsFree(t, r.Cluster)
	})
}
