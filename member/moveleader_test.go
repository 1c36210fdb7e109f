package member_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestMoveLeaderSucceedsOnlyIfTargetIsLiveVoter(t *testing.T) {
	const down = 3
	for name, tc := range map[string]struct {
		to      cluster.ID
		leader  cluster.ID // 0 if MoveLeader must fail
		wantErr error
		moves   int
	}{
		"to a follower":           {to: 2, leader: 2, moves: 1},
		"to the current leader":   {to: 1, leader: 1},
		"to the best candidate":   {leader: 2, moves: 1},
		"to a voter that is down": {to: down, wantErr: member.ErrNotLive},
		"to an unknown member":    {to: 77, wantErr: member.ErrNoMember},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
				fake.Kill(down)
				time.Sleep(10 * time.Second)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				m, err := member.MoveLeader(ctx, fake, tc.to, member.Config{StallTimeout: 10 * time.Second})
				assert.Equal(t, tc.moves, fake.Count(clustertest.OpMoveLeader))
				if tc.leader == 0 {
					require.ErrorIs(t, err, tc.wantErr)
					assert.ErrorContains(t, err, "move leader")
					return
				}
				require.NoError(t, err)
				assert.Equal(t, tc.leader, m.ID)
				assert.Equal(t, tc.leader, fake.Leader())
			})
		})
	}
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New("http://a:2380")
		fake.AddRaw(cluster.Member{PeerURLs: []string{"http://d:2380"}, Learner: true})
		_, err := member.MoveLeader(t.Context(), fake, 2, member.Config{})
		var input *member.InputError
		require.ErrorAs(t, err, &input)
	})
}

func TestMoveLeaderWaitsUntilTargetHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		fake.Put(10_000)
		fake.Lag(3, 5000)
		time.AfterFunc(time.Minute, func() {
			assert.Zero(t, fake.Count(clustertest.OpMoveLeader))
			fake.Lag(3, 0)
		})
		m, err := member.MoveLeader(t.Context(), fake, 3, member.Config{})
		require.NoError(t, err)
		assert.Equal(t, cluster.ID(3), m.ID)
		assert.Equal(t, 1, fake.Count(clustertest.OpMoveLeader))
	})
}

func TestMoveLeaderAvoidsRecentlyStartedVoter(t *testing.T) {
	for name, move := range map[string]func(context.Context, *clustertest.Cluster) error{
		"to the best candidate": func(ctx context.Context, fake *clustertest.Cluster) error {
			_, err := member.MoveLeader(ctx, fake, 0, member.Config{})
			return err
		},
		"the leader is removed": func(ctx context.Context, fake *clustertest.Cluster) error {
			return member.Remove(ctx, fake, 1, member.Config{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
				fake.Kill(2)
				fake.Restart(2)
				time.Sleep(6 * time.Second) // until etcd considers the voter healthy
				require.NoError(t, move(t.Context(), fake))
				assert.Equal(t, cluster.ID(3), fake.Leader())
			})
		})
	}
}

func TestMoveLeaderSucceedsIfResponseIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
		fake.Fault(clustertest.OpMoveLeader, 1, clustertest.Fault{HangAfter: true})
		m, err := member.MoveLeader(t.Context(), fake, 0, member.Config{WriteTimeout: time.Second})
		require.NoError(t, err)
		assert.NotEqual(t, cluster.ID(1), m.ID)
		assert.Equal(t, 1, fake.Count(clustertest.OpMoveLeader))
	})
}

// After a crash, a second call finishes the transfer.
func TestMoveLeaderFinishesDespiteAnySingleFault(t *testing.T) {
	ops := []clustertest.Op{clustertest.OpMoveLeader, clustertest.OpMayChange, clustertest.OpList, clustertest.OpStatus, clustertest.OpMetrics}
	for _, op := range ops {
		for kind, fault := range replaceFaults {
			t.Run(string(op)+" "+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clusterOf(3)
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					fake.Fault(op, 1, fault(cancel))
					_, err := member.MoveLeader(ctx, fake, 3, member.Config{})
					if ctx.Err() == nil && op != clustertest.OpMetrics {
						require.NoError(t, err)
					}
					fake.ClearFaults()
					time.Sleep(15 * time.Second)
					m, err := member.MoveLeader(t.Context(), fake, 3, member.Config{})
					require.NoError(t, err)
					assert.Equal(t, cluster.ID(3), m.ID)
					assert.Equal(t, cluster.ID(3), fake.Leader())
					assert.False(t, fake.QuorumLost())
				})
			})
		}
	}
}

func TestConcurrentMoveLeaderCallsBothSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		errs := make(chan error, 2)
		for _, to := range []cluster.ID{2, 3} {
			go func() {
				_, err := member.MoveLeader(t.Context(), fake, to, member.Config{StallTimeout: 10 * time.Second})
				errs <- err
			}()
		}
		for range 2 {
			assert.NoError(t, <-errs)
		}
		assert.Contains(t, []cluster.ID{2, 3}, fake.Leader())
	})
}

// The members' names fail for three seconds. Then the two addresses of a load balancer change their members.
func TestMoveLeaderReturnsToAdvertisedURLsAfterBriefOutage(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		const first, second = "http://192.0.2.1:2379", "http://192.0.2.2:2379"
		route := func(a, b cluster.ID) {
			fake.Route(first, a)
			fake.Route(second, b)
		}
		route(1, 2)
		fake.OwnEndpoints(first, second)
		for _, op := range []clustertest.Op{clustertest.OpStatus, clustertest.OpRead} {
			fake.Deny(op, errors.New("no such host"))
		}
		time.AfterFunc(3*time.Second, func() {
			route(2, 3)
			fake.ClearFaults()
		})
		_, err := member.MoveLeader(timeLimit(t, time.Minute), fake, 2, member.Config{})
		assert.NoError(t, err)
	})
}
