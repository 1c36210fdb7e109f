package scenario_test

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
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A hook may wait for a person's approval. Members can stop or recover in the meantime.
func TestChangeIsRefusedIfItBecameUnsafeDuringSlowHook(t *testing.T) {
	joins := func(by func(cluster.Client, string, member.Config) (member.Joiner, error), name string) func(context.Context, *clustertest.Cluster, member.Config) error {
		return func(ctx context.Context, fake *clustertest.Cluster, config member.Config) error {
			config.Start = fake.Host(d).Start
			j, err := by(fake, name, config)
			require.NoError(t, err)
			_, err = j.Join(ctx, d)
			return err
		}
	}
	byLearner := func(c cluster.Client, name string, config member.Config) (member.Joiner, error) {
		return learner.NewJoiner(c, name, config)
	}
	byVoter := func(c cluster.Client, name string, config member.Config) (member.Joiner, error) {
		return member.NewVotingJoiner(c, name, config)
	}
	removes := func(ctx context.Context, fake *clustertest.Cluster, config member.Config) error {
		return member.Remove(ctx, fake, 2, config)
	}
	for name, tc := range map[string]struct {
		before, duringHook func(*clustertest.Cluster)
		do                 func(context.Context, *clustertest.Cluster, member.Config) error
		want               error
	}{
		"member with the same name recovers":         {dies(2), recovers(2), joins(byLearner, "m2"), member.ErrNameTaken},
		"another voter dies before a removal":        {nil, dies(3), removes, member.ErrQuorumAtRisk},
		"another voter dies before a voter is added": {nil, dies(3), joins(byVoter, "new"), member.ErrQuorumAtRisk},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				fake.SetStrict(false)
				if tc.before != nil {
					tc.before(fake)
				}
				slow := func(context.Context, cluster.Member) error {
					tc.duringHook(fake)
					time.Sleep(10 * time.Minute)
					return nil
				}
				err := tc.do(t.Context(), fake, member.Config{SameName: member.ReplaceIfDead, MayAdd: slow, MayRemove: slow})
				assert.ErrorIs(t, err, tc.want)
				assert.Zero(t, fake.Count(clustertest.OpAdd)+fake.Count(clustertest.OpRemove))
			})
		})
	}
}

func dies(id cluster.ID) func(*clustertest.Cluster) {
	return func(fake *clustertest.Cluster) { fake.Kill(id) }
}

func recovers(id cluster.ID) func(*clustertest.Cluster) {
	return func(fake *clustertest.Cluster) { fake.Restart(id) }
}

// The member must still count as dead after the slow hook, so that the removal can proceed.
func TestSlowMayRemoveIsCalledOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		fake.Kill(2)
		hookCalls := 0
		began := time.Now()
		j, err := learner.NewJoiner(fake, "m2", member.Config{
			Start: fake.Host(d).Start, SameName: member.ReplaceIfDead,
			MayRemove: func(context.Context, cluster.Member) error {
				hookCalls++
				time.Sleep(10 * time.Minute)
				return nil
			},
		})
		require.NoError(t, err)
		_, err = j.Join(t.Context(), d)
		require.NoError(t, err)
		assert.Equal(t, 1, hookCalls)
		assert.Less(t, time.Since(began), 11*time.Minute)
	})
}

func TestHookDurationDoesNotCountAsWaiting(t *testing.T) {
	for _, took := range []time.Duration{0, time.Second, time.Hour} {
		t.Run(took.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a)
				hook := func(config *member.Config) {
					config.MayAdd = func(context.Context, cluster.Member) error { time.Sleep(took); return nil }
				}
				_, err := join(t.Context(), fake, b, "second", hook)
				require.NoError(t, err)
				fake.Fault(clustertest.OpAdd, 2, clustertest.Fault{Before: rpctypes.ErrUnhealthy})
				_, err = join(t.Context(), fake, c, "third", hook)
				require.NoError(t, err)
				assert.Greater(t, fake.Count(clustertest.OpAdd), 2, "the add of the third member must be retried")
			})
		})
	}
}

// Without a DataDir, only the ID identifies the joining member.
func TestJoinFailsIfAnotherClientChangesItsPeerURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		moves := func(e member.Event) {
			if leader, _ := fake.Member(1); e.Kind == member.Started {
				assert.NoError(t, fake.Update(t.Context(), cluster.Target{Member: leader}, e.Member.ID, []string{"http://elsewhere:2380"}))
			}
		}
		j, err := learner.NewJoiner(fake, "new", member.Config{Start: fake.Host(d).Start, Observe: moves, OnFailure: member.Keep})
		require.NoError(t, err)
		began := time.Now()
		_, err = j.Join(t.Context(), d)
		require.ErrorIs(t, err, member.ErrAddress)
		assert.Less(t, time.Since(began), time.Second)
		assert.ErrorContains(t, err, "http://elsewhere:2380")
	})
}

// The slow Observe hook interrupts the check that the member is dead, so the check starts again.
func TestSlowObserverDoesNotPreventRemovalOfDeadMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		fake.Kill(2)
		events := 0
		j, err := learner.NewJoiner(fake, "m2", member.Config{Start: fake.Host(d).Start, SameName: member.ReplaceIfDead, Observe: func(e member.Event) {
			if e.Kind == member.Removing {
				events++
				time.Sleep(10 * time.Second)
			}
		}})
		require.NoError(t, err)
		_, err = j.Join(t.Context(), d)
		require.NoError(t, err)
		assert.Equal(t, 1, events)
	})
}
