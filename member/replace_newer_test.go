package member_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// dataWithIndex is a data directory with its own source of the applied index.
type dataWithIndex struct {
	member.DataDir
	index func(context.Context) (uint64, error)
}

func (d dataWithIndex) AppliedIndex(ctx context.Context) (uint64, error) { return d.index(ctx) }

func rejoinWithIndex(index func(context.Context) (uint64, error)) func(*member.Config) {
	return func(c *member.Config) { c.Rejoin, c.DataDir = true, dataWithIndex{c.DataDir, index} }
}

func rejoinWithNewerData(fake *clustertest.Cluster) func(*member.Config) {
	index := fake.Index() + 300
	return rejoinWithIndex(func(context.Context) (uint64, error) { return index, nil })
}

// rejoinWhileClientsWrite lets clients write right before each read of the third voter's index.
func rejoinWhileClientsWrite(fake *clustertest.Cluster) func(*member.Config) {
	host := fake.HostOf(3)
	return rejoinWithIndex(func(ctx context.Context) (uint64, error) {
		fake.Put(50)
		time.Sleep(100 * time.Millisecond)
		return host.AppliedIndex(ctx)
	})
}

func inEachStateOfThirdVoter(t *testing.T, test func(*testing.T, context.Context, *clustertest.Cluster)) {
	for name, set := range map[string]func(*clustertest.Cluster){
		"stopped":        func(fake *clustertest.Cluster) { fake.Kill(3) },
		"only peer port": func(fake *clustertest.Cluster) { fake.Silent(3, true) },
		"serving":        func(*clustertest.Cluster) {},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				set(fake)
				test(t, ctx, fake)
			})
		})
	}
}

func TestReplaceRefusesNewerDataOfListedMemberBeforeAnyChange(t *testing.T) {
	inEachStateOfThirdVoter(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		for _, name := range []string{"m3", "renamed"} {
			for _, url := range []string{peerURL(3), peerURL(4)} {
				joiner := joinerAt(t, fake, name, peerURL(3), rejoinWithNewerData(fake))
				plan, err := joiner.PlanReplace(ctx, 3, url)
				require.NoError(t, err)
				assert.Equal(t, member.DoRefuse, plan.Do, "%s at %s", name, url)

				_, err = joiner.Replace(ctx, 3, url)
				require.ErrorIs(t, err, member.ErrForeignData, "%s at %s", name, url)
				require.Empty(t, fake.Writes(), "%s at %s", name, url)
			}
		}
	})
}

func TestReplaceWithArchiveNewerDataAcceptsNewerDataOfListedMember(t *testing.T) {
	inEachStateOfThirdVoter(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		joiner := joinerAt(t, fake, "m3", peerURL(3), rejoinWithNewerData(fake), func(c *member.Config) { c.ArchiveNewerData = true })
		_, err := joiner.Replace(ctx, 3, peerURL(3))
		require.NoError(t, err)
	})
}

func TestReplaceAcceptsCurrentDataWhileClientsWrite(t *testing.T) {
	inEachStateOfThirdVoter(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		_, err := joinerAt(t, fake, "m3", peerURL(3), rejoinWhileClientsWrite(fake)).Replace(ctx, 3, peerURL(3))
		require.NoError(t, err)
	})
}

func TestReplaceAcceptsDataOfListedMemberWithUnreadableIndex(t *testing.T) {
	inEachStateOfThirdVoter(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		unreadable := func(context.Context) (uint64, error) { return 0, errors.New("input/output error") }
		_, err := joinerAt(t, fake, "m3", peerURL(3), rejoinWithIndex(unreadable)).Replace(ctx, 3, peerURL(3))
		require.NoError(t, err)
	})
}

// Like bbolt.Open, the method ignores its context while etcd holds the lock of the database.
func TestReplaceWarnsAndContinuesIfAppliedIndexAwaitsExitOfEtcd(t *testing.T) {
	inEachStateOfThirdVoter(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		host, events := fake.HostOf(3), eventTexts{}
		check := assert.NotContains
		if host.Running() {
			check = assert.Contains
		}
		afterExit := rejoinWithIndex(func(call context.Context) (uint64, error) {
			for host.Running() && ctx.Err() == nil {
				time.Sleep(10 * time.Millisecond)
			}
			return host.AppliedIndex(call)
		})
		_, err := joinerAt(t, fake, "m3", peerURL(3), afterExit, func(c *member.Config) { c.Observe = events.observe }).Replace(ctx, 3, peerURL(3))
		require.NoError(t, err)
		check(t, fmt.Sprint(events[member.Warned]), "whether the data is newer")
	})
}

func TestBlockedAppliedIndexLeavesReplaceMostOfShortDeadline(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		host := fake.HostOf(3)
		blocked := rejoinWithIndex(func(ctx context.Context) (uint64, error) {
			for host.Running() && ctx.Err() == nil {
				time.Sleep(10 * time.Millisecond)
			}
			return host.AppliedIndex(ctx)
		})
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		_, err := joinerAt(t, fake, "m3", peerURL(3), blocked).Replace(ctx, 3, peerURL(3))
		require.NoError(t, err)
	})
}

func TestReplaceAcceptsDataOfLeaderThatHasJustDied(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetLeader(3)
		fake.Put(500)
		fake.Kill(3)
		require.NoError(t, replaceThirdInPlace(ctx, t, fake))
	})
}

// Like a voter with newer data, this voter serves only its peer port. The Start hook corrects its client listener.
func TestJoinStartsVoterWithoutClientPortWhileClientsWrite(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.Silent(3, true)
		joiner := joinerAt(t, fake, "m3", peerURL(3), rejoinWhileClientsWrite(fake), func(c *member.Config) {
			c.Start = func(context.Context, member.StartSpec) error {
				fake.Silent(3, false)
				return nil
			}
		})
		_, err := joiner.Join(ctx, peerURL(3))
		require.NoError(t, err)
	})
}

// A voter with newer data and a voter that is shutting down look the same as this healthy voter.
func TestRemoveCountsVoterThatRespondsOnlyOnPeerPort(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.Silent(3, true)
		require.NoError(t, member.Remove(ctx, fake, 2, member.Config{}))
	})
}
