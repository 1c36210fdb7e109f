package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRemoveWaitsForVoterThatReceivesSnapshot(t *testing.T) {
	snapshots, index := kit.SnapshotSettings(kit.NewestRelease)
	c := kit.StartSlow(t, 3, etcdtest.WithLinks(), snapshots, kit.LongElectionTimeout)
	leader, rest := c.Leader(), kit.Followers(c)
	slow, id := rest[0], kit.IDOf(rest[1])
	slow.Link().Cut()
	for _, s := range []*etcdtest.Server{leader, rest[1]} {
		s.Link().Cut(etcdtest.OnlyFrom(slow))
	}
	cli := c.ClientFor(leader)
	for i := range index {
		_, err := cli.Put(t.Context(), fmt.Sprint(i), strings.Repeat("x", 16<<10))
		require.NoError(t, err)
	}
	slow.Link().Heal()
	slow.Link().Throttle(200_000)
	leader.Link().Heal()
	rest[1].Link().Heal()
	client := cluster.NewClient(cli, cluster.ClientConfig{})
	require.Eventually(t, func() bool {
		s, _ := cluster.Look(t.Context(), client)
		return strings.Contains(fmt.Sprint(s.Ailing()), "entries behind")
	}, time.Minute, 100*time.Millisecond)

	err := member.Remove(kit.Within(t, time.Minute), client, id, member.Config{StallTimeout: 2 * time.Second})
	require.ErrorContains(t, kit.RequireUnchangedError(t, err, member.ErrQuorumAtRisk), "writes would wait for")
	slow.Link().Heal()
	require.NoError(t, member.Remove(kit.Within(t, time.Minute), client, id, member.Config{}))
}

func TestSimultaneousRemovalsWithAuthKeepQuorumIfAVoterIsFrozen(t *testing.T) {
	c := kit.StartSlow(t, 4, etcdtest.WithTLS(), kit.LongElectionTimeout)
	rest := kit.Followers(c)
	root := kit.RootClient(t, c, c.Leader())
	ids := []cluster.ID{kit.IDOf(rest[0]), kit.IDOf(rest[1])}
	time.Sleep(5 * time.Second) // etcd refuses removals in the first seconds
	rest[2].Pause()
	var decided sync.WaitGroup
	decided.Add(len(ids))
	results := make(chan error)
	for _, id := range ids {
		done := sync.OnceFunc(decided.Done)
		config := member.Config{ReadWithin: time.Minute, MayRemove: func(context.Context, cluster.Member) error { done(); decided.Wait(); return nil }}
		go func() {
			defer done()
			results <- member.Remove(kit.Within(t, time.Minute), cluster.NewClient(root, cluster.ClientConfig{}), id, config)
		}()
	}
	assert.ErrorIs(t, errors.Join(<-results, <-results), member.ErrQuorumAtRisk)
	assert.Len(t, kit.MemberStrings(t, root), 3)
	kit.RequireWritableWith(t, root)
}

func TestRemoveOutwaitsLockOfKilledHolderAndWorksUnderNOSPACE(t *testing.T) {
	c := kit.StartSlow(t, 3, kit.LongElectionTimeout)
	leader, rest, ctx := c.Leader(), kit.Followers(c), kit.Within(t, time.Minute)
	cli := c.ClientFor(leader)
	client := cluster.NewClient(cli, cluster.ClientConfig{})
	expires := time.Now().Add(8 * time.Second)
	require.NoError(t, client.LockRemovals(ctx, cluster.Target{}, 8*time.Second))
	require.NoError(t, member.Remove(ctx, client, kit.IDOf(rest[0]), member.Config{}))
	assert.True(t, time.Now().After(expires))
	leases, err := cli.Leases(ctx)
	require.NoError(t, err)
	assert.Empty(t, leases.Leases)

	rest[0].Kill()
	c.RaiseAlarm(rest[1], pb.AlarmType_NOSPACE)
	var warned kit.Warnings
	require.NoError(t, member.Remove(ctx, client, kit.IDOf(rest[1]), member.Config{Observe: warned.Observe}))
	assert.Contains(t, warned.String(), "without the lock")
	kit.RequireWritableWith(t, cli)
}

// Both replacements decide on a member list with three voters before either removes its old member.
func TestTwoReplacementsInPlaceKeepTwoVoters(t *testing.T) {
	c := kit.StartSlow(t, 3, kit.LongElectionTimeout)
	rest, ctx := kit.Followers(c), kit.Within(t, 2*time.Minute)
	cli := c.ClientFor(c.Leader())
	countVoters := func() (voters int) {
		list, err := cli.MemberList(ctx)
		if assert.NoError(t, err) {
			voters = len(slices.DeleteFunc(list.Members, (*pb.Member).GetIsLearner))
		}
		return voters
	}
	var decided, replaced sync.WaitGroup
	decided.Add(len(rest))
	for _, s := range rest {
		old, done, config := kit.IDOf(s), sync.OnceFunc(decided.Done), kit.Config(t, s)
		kit.OnDisk(s)(&config)
		config.Rejoin = true
		config.MayRemove = func(context.Context, cluster.Member) error { done(); decided.Wait(); return nil }
		stop := config.Stop
		config.Stop = func(ctx context.Context) error { // runs between the remove and the add
			assert.Equal(t, 2, countVoters(), "voters after the removal of %s", s.Name)
			return stop(ctx)
		}
		j, err := learner.NewJoiner(cluster.NewClient(cli, cluster.ClientConfig{}), s.Name, config)
		require.NoError(t, err)
		replaced.Go(func() {
			defer done()
			if _, err := j.Replace(ctx, old, s.PeerURL); assert.NoError(t, err, s.Name) {
				assert.NotEqual(t, old, kit.IDOf(s))
			}
		})
	}
	replaced.Wait()
	assert.Equal(t, 3, countVoters())
	kit.RequireWritableWith(t, cli)
}
