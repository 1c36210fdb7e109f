package member_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestPeersReturnsOnePairPerURL(t *testing.T) {
	spec := member.StartSpec{Members: []cluster.Member{
		{Name: "a", PeerURLs: []string{"http://a:2380", "http://a2:2380"}},
		{Name: "b", PeerURLs: []string{"http://b:2380"}},
	}}
	assert.Equal(t, []member.Peer{
		{Name: "a", PeerURL: "http://a:2380"}, {Name: "a", PeerURL: "http://a2:2380"}, {Name: "b", PeerURL: "http://b:2380"},
	}, spec.Peers())
	assert.Empty(t, member.StartSpec{}.Peers())
}

func TestMayAddThatEditsItsArgumentLeavesPeerURLUnchanged(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		require.NoError(t, joinWithin(t, fake, time.Minute, func(c *member.Config) {
			c.MayAdd = func(_ context.Context, m cluster.Member) error {
				m.PeerURLs[0] = strings.Replace(m.PeerURLs[0], "2380", "2379", 1)
				return nil
			}
		}))
		_, listed := findNewMember(fake)
		assert.True(t, listed)
	})
}

func TestSecondJoinEndsAtExitIfExitedHookReusesItsVariable(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		var exit cluster.ExitError
		j := joinerAt(t, fake, joinerName, newPeerURL, func(c *member.Config) {
			c.Start = func(context.Context, member.StartSpec) error {
				exit = cluster.ExitError{Code: 2, Output: "flag provided but not defined: -x", Ended: time.Now()}
				return nil
			}
			c.Exited = func(context.Context) *cluster.ExitError {
				if exit.Code == 0 {
					return nil
				}
				return &exit
			}
		})
		for range 2 {
			time.Sleep(time.Minute)
			began := time.Now()
			_, err := j.Join(ctx, newPeerURL)
			require.ErrorContains(t, err, "flag provided")
			assert.Less(t, time.Since(began), 10*time.Second)
		}
	})
}

func TestApprovalHooksRunAgainForEachRefusedRequest(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		calls := map[clustertest.Op]int{}
		refuseTwice := func(op clustertest.Op, refusal error) func(context.Context, cluster.Member) error {
			for range 2 {
				fake.FaultNext(op, clustertest.Fault{Before: refusal})
			}
			return func(context.Context, cluster.Member) error { calls[op]++; return nil }
		}
		_, err := joinerAt(t, fake, joinerName, newPeerURL, func(c *member.Config) {
			c.MayAdd = refuseTwice(clustertest.OpAdd, rpctypes.ErrUnhealthy)
			c.MayPromote = refuseTwice(clustertest.OpPromote, rpctypes.ErrMemberLearnerNotReady)
			c.MayRemove = refuseTwice(clustertest.OpRemove, rpctypes.ErrUnhealthy)
		}).Replace(ctx, 3, newPeerURL)
		require.NoError(t, err)
		for _, op := range []clustertest.Op{clustertest.OpAdd, clustertest.OpPromote, clustertest.OpRemove} {
			assert.GreaterOrEqual(t, calls[op], 3, op)
		}
	})
}

func TestDeadlineDuringStopOrArchiveOfAbortStepIsRetryable(t *testing.T) {
	for _, op := range []clustertest.Op{clustertest.OpStop, clustertest.OpArchive} {
		withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			addStandby(t, fake, joinerName, newPeerURL)
			fake.FaultNext(op, clustertest.Fault{Slow: 31 * time.Second})
			j := joinerAt(t, fake, joinerName, newPeerURL)
			memory, err := repeatStep(t, j.AbortStep, member.Memory{})
			require.ErrorIs(t, err, context.DeadlineExceeded)
			assert.True(t, member.Retryable(err), err)
			assert.Contains(t, hintOf(t, err), "more time")

			_, err = repeatStep(t, j.AbortStep, memory)
			require.NoError(t, err)
			assertAborted(t, fake, fake.Host(newPeerURL))
		})
	}
}

func TestDeadlineDuringStopOfLeaveIsRetryableHookError(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		fake.FaultNext(clustertest.OpStop, clustertest.Fault{Hang: true})
		err := member.Leave(timeLimit(t, time.Minute), fake, 3, bootConfig(fake.HostOf(3)))
		require.ErrorIs(t, err, member.ErrHook)
		assert.True(t, member.Retryable(err))
	})
}

// A retry would repeat the prompt, or the add and its undo.
func TestHookErrorIsFinalUnlessCallersContextHasEnded(t *testing.T) {
	expired := fmt.Errorf("the hook's own limit has passed: %w", context.DeadlineExceeded)
	declined := fmt.Errorf("the operator has closed the prompt: %w", context.Canceled)
	type call func(*testing.T, *clustertest.Cluster) error
	joinWith := func(change func(*member.Config)) call {
		return func(t *testing.T, fake *clustertest.Cluster) error { return joinWithin(t, fake, time.Hour, change) }
	}
	for name, failingCall := range map[string]call{
		"approval expires": joinWith(func(c *member.Config) {
			c.MayPromote = func(context.Context, cluster.Member) error { return expired }
		}),
		"approval is declined": joinWith(func(c *member.Config) {
			c.MayAdd = func(context.Context, cluster.Member) error { return declined }
		}),
		"start expires": joinWith(func(c *member.Config) {
			c.Start = func(context.Context, member.StartSpec) error { return expired }
		}),
		"StartTimeout passes": joinWith(func(c *member.Config) {
			c.StartTimeout = 10 * time.Second
			c.Start = func(ctx context.Context, _ member.StartSpec) error { <-ctx.Done(); return ctx.Err() }
		}),
		"stop expires": func(t *testing.T, fake *clustertest.Cluster) error {
			return member.Leave(t.Context(), fake, 3, member.Config{Stop: func(context.Context) error { return expired }})
		},
		"stop fails after a request's timeout": func(t *testing.T, fake *clustertest.Cluster) error {
			addStandby(t, fake, joinerName, newPeerURL)
			fake.FaultNext(clustertest.OpRemove, clustertest.Fault{After: fmt.Errorf("request: %w", context.DeadlineExceeded)})
			fake.Deny(clustertest.OpStop, assert.AnError)
			return joinerAt(t, fake, joinerName, newPeerURL).Abort(t.Context(), newPeerURL)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
				err := failingCall(t, fake)
				require.ErrorIs(t, err, member.ErrHook)
				assert.False(t, member.Retryable(err))
				assert.NotContains(t, hintOf(t, err), "more time")
			})
		})
	}
}
