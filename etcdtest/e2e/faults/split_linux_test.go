package faults_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// interruptedClient calls a function before the second comparison of the endpoints.
type interruptedClient struct {
	*etcdjoin.Client
	comparisons  atomic.Int32
	beforeSecond func()
}

func (c *interruptedClient) Endpoints(ctx context.Context) ([]cluster.Endpoint, error) {
	if c.comparisons.Add(1) == 2 {
		c.beforeSecond()
	}
	return c.Client.Endpoints(ctx)
}

// The second cluster serves the member list and commits a write. Its next sync takes five seconds, so it then
// resembles a server with a hung disk.
func TestSecondClusterThatHasServedIsReportedAlthoughItsDiskStalls(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	for name, start := range secondClusters {
		t.Run(name, func(t *testing.T) {
			c := kit.StartSlow(t, 1)
			founder, joined, second := c.Servers()[0], c.NewServer("joined"), c.NewServer("second", etcdtest.WithFsync())
			_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, joined)
			require.NoError(t, err)
			require.NoError(t, start(founder, second))
			writer := c.ClientFor(second)
			kit.RequireWritableWith(t, writer)
			_, err = writer.MemberUpdate(kit.Within(t, time.Minute), founder.MemberID(), []string{second.PeerURL})
			require.NoError(t, err)
			for moves := 0; moves < 3 || leads(founder); moves++ { // the first cluster gets a later term and another leader
				_, err := member.MoveLeader(kit.Within(t, time.Minute), kit.NewClient(c), 0, member.Config{})
				require.NoError(t, err)
			}
			c.PutIndex(100)

			distant := etcdtest.NewLink(t, joined.ClientURL)
			distant.Delay(30 * time.Millisecond) // the second cluster responds first
			client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: []string{distant.URL(), second.ClientURL}})
			require.NoError(t, err)
			defer client.Close()
			disk := &brokenSite{t: t, broken: second}
			disk.delaySyncs(time.Second, "") // skips the test if it cannot use strace, which only this goroutine may do
			disk.endFault()
			var write sync.WaitGroup
			defer write.Wait()
			stalling := &interruptedClient{Client: client, beforeSecond: func() {
				kit.RequireWritableWith(t, writer)
				disk.delaySyncs(5*time.Second, "member/wal/0000000000000000-0000000000000000.wal")
				write.Go(func() { kit.RequireWritableWith(t, writer); disk.endFault() })
				time.Sleep(300 * time.Millisecond)
			}}
			_, err = kit.JoinWith(t, kit.Within(t, time.Minute), kit.AsLearner, stalling, c.NewServer("new"))
			kit.RequireUnchangedError(t, err, cluster.ErrDiverged)
		})
	}
}

func TestReplaceWithPasswordRepairsForcedMemberAfterItsStop(t *testing.T) {
	c := kit.StartSlow(t, 3, etcdtest.WithTLS(), etcdtest.WithLinks(), etcdtest.WithArgs("--bcrypt-cost=4"))
	forced := kit.Followers(c)[0]
	others := slices.DeleteFunc(c.Servers(), func(s *etcdtest.Server) bool { return s == forced })
	id := kit.IDOf(forced)
	kit.RootClient(t, c, c.Servers()...)
	kit.RequireWritableWith(t, c.ClientFor(forced))
	kit.RequireWritableWith(t, c.ClientFor(forced)) // etcd saves a commit only with the next entry
	forced.Kill()
	forced.Link().Cut(etcdtest.OnlyFrom(others...))
	require.NoError(t, forced.StartArgs("", "--force-new-cluster"))
	kit.RequireWritableWith(t, c.ClientFor(forced))
	rest := c.ClientFor(others...)
	for range 50 {
		kit.RequireWritableWith(t, rest)
	}
	forced.Kill()
	forced.Link().Heal()

	access := accessTo(c, others...)
	access.Username, access.Password = "root", "secret of root"
	config := kit.Config(t, forced)
	kit.OnDisk(forced)(&config)
	config.Rejoin = true
	joiner, err := learner.NewJoiner(dialWith(t, access), forced.Name, config)
	require.NoError(t, err)
	_, err = joiner.Replace(kit.Within(t, time.Minute), id, forced.PeerURL)
	require.NoError(t, err)
}
