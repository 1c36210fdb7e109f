package clustertest_test

import (
	"context"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestServerExitsAtStartIfEtcdBootstrapCheckFails(t *testing.T) {
	for name, tc := range map[string]struct {
		before func(t *testing.T, c *clustertest.Cluster)
		spec   func(s *member.StartSpec)
		want   string
	}{
		"valid spec":             {},
		"peer names are ignored": {spec: func(s *member.StartSpec) { s.InitialCluster = strings.ReplaceAll(s.InitialCluster, "m1=", "other=") }},
		"a wrong name":           {spec: func(s *member.StartSpec) { s.Name = "x" }, want: `couldn't find local name "x"`},
		"no initial cluster":     {spec: func(s *member.StartSpec) { s.InitialCluster = "" }, want: "invalid --initial-cluster"},
		"one URL twice":          {spec: func(s *member.StartSpec) { s.InitialCluster += ",x=http://a:2380" }, want: "found duplicate url"},
		"advertised URL differs": {spec: func(s *member.StartSpec) { s.PeerURLs = []string{"http://x:2380"} }, want: "missing from --initial-advertise-peer-urls"},
		"one member too many":    {spec: func(s *member.StartSpec) { s.InitialCluster += ",x=http://x:2380" }, want: "member count is unequal"},
		"members are missing":    {spec: func(s *member.StartSpec) { s.InitialCluster = "m1=http://a:2380,m4=http://d:2380" }, want: "member count is unequal"},
		"peer has a wrong URL": {spec: func(s *member.StartSpec) {
			s.InitialCluster = strings.Replace(s.InitialCluster, "http://c", "http://x", 1)
		}, want: "PeerURLs: no match found for existing member (3, [http://c:2380])"},
		"the first peer is stale": {before: func(_ *testing.T, c *clustertest.Cluster) { c.DivergeList(1, c.Members()[:3]) },
			want: "member count is unequal"},
		"the first peer is dead": {before: func(_ *testing.T, c *clustertest.Cluster) { c.Kill(1); time.Sleep(3 * time.Second) }},
		"all peers are down":     {before: func(_ *testing.T, c *clustertest.Cluster) { c.Kill(1); c.Kill(2); c.Kill(3) }, want: "cannot fetch cluster info from peer urls"},
		"older minor version":    {before: func(_ *testing.T, c *clustertest.Cluster) { c.Host("http://d:2380").SetVersion("3.5.35") }, want: "incompatible with current running cluster"},
		"older version by ID":    {before: func(_ *testing.T, c *clustertest.Cluster) { c.SetVersion(4, "3.5.35") }, want: "incompatible with current running cluster"},
		"next minor version":     {before: func(_ *testing.T, c *clustertest.Cluster) { c.Host("http://d:2380").SetVersion("3.7.3") }},
		"other patch version":    {before: func(_ *testing.T, c *clustertest.Cluster) { c.Host("http://d:2380").SetVersion("3.6.0") }},
		"joiner matches the oldest voter": {before: func(_ *testing.T, c *clustertest.Cluster) {
			c.SetVersion(2, "3.5.35")
			c.Host("http://d:2380").SetVersion("3.5.35")
		}},
		"downgrade in progress":  {before: func(_ *testing.T, c *clustertest.Cluster) { c.Downgrading(true) }, want: "incompatible with current running cluster"},
		"learner limit exceeded": {before: func(_ *testing.T, c *clustertest.Cluster) { c.SetLearnerLimit(0) }, want: "too many learner members"},
		"damaged data":           {before: func(_ *testing.T, c *clustertest.Cluster) { c.Host("http://d:2380").Damage("torn WAL") }, want: "torn WAL"},
	} {
		for _, supervised := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				bubble(t, 3, func(t *testing.T, c *clustertest.Cluster) {
					c.Supervised(supervised)
					id := add(t, c, "http://d:2380", true)
					h := c.Host("http://d:2380")
					if tc.before != nil {
						tc.before(t, c)
					}
					s := spec(c, id, "m4")
					if tc.spec != nil {
						tc.spec(&s)
					}
					err := h.Start(t.Context(), s)
					time.Sleep(time.Minute)
					exit := h.Exited(t.Context())
					if tc.want == "" {
						require.NoError(t, err)
						assert.Nil(t, exit)
						assert.True(t, h.Running())
						return
					}
					require.NotNil(t, exit)
					assert.Equal(t, 1, exit.Code)
					assert.ErrorContains(t, exit, tc.want)
					assert.False(t, h.Running())
					if supervised {
						assert.NoError(t, err)
					} else {
						assert.Equal(t, exit, err)
					}
				})
			})
		}
	}
}

func TestPausedPeerDelaysStart(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := add(t, c, url(4), true)
		c.Pause(1)
		time.Sleep(3 * time.Second)
		start(t, c, id)
		assert.InDelta(t, 10*time.Second, took(func() {
			for {
				_, err := c.PeerMembers(within(t, time.Second), at(c, id))
				if err == nil {
					return
				}
				require.ErrorIs(t, err, syscall.ECONNREFUSED)
				time.Sleep(20 * time.Millisecond)
			}
		}), float64(100*time.Millisecond))
	})
}

func TestRepeatedStartKeepsRunningServerAndExistingData(t *testing.T) {
	bubble(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		id := add(t, c, "http://b:2380", true)
		h := c.Host("http://b:2380")
		for range 3 {
			require.NoError(t, h.Start(t.Context(), spec(c, id, "m2")))
		}
		waitCaughtUp(t, c, id)
		require.NoError(t, h.Start(t.Context(), spec(c, id, "m2")))
		_, err := c.Read(within(t, time.Second), at(c, id))
		assert.NoError(t, err, "Start must not restart a running server")

		// A server that starts on old data uses the old member ID.
		require.NoError(t, c.Remove(within(t, time.Second), at(c, 1), id))
		time.Sleep(2 * time.Second)
		again := add(t, c, "http://b:2380", true)
		require.NoError(t, h.Start(t.Context(), spec(c, again, "m2")))
		time.Sleep(time.Second)
		assert.Equal(t, 0, h.Exited(t.Context()).Code)
		require.NoError(t, h.Archive(t.Context()))
		require.NoError(t, h.Start(t.Context(), spec(c, again, "m2")))
		waitCaughtUp(t, c, again)
	})
}

func TestHostHooksStopServerAndInspectAndArchiveItsData(t *testing.T) {
	bubble(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx := t.Context()
		h := c.Host("http://b:2380")
		inspect := func() cluster.DataInfo {
			info, err := h.Inspect(ctx)
			require.NoError(t, err)
			return info
		}
		assert.EqualExportedValues(t, cluster.DataInfo{Kind: cluster.DataEmpty}, inspect())
		id := startLearner(t, c, "http://b:2380")
		assert.EqualExportedValues(t, cluster.DataInfo{Kind: cluster.DataMember, ClusterID: clustertest.ClusterID, MemberID: id, Members: c.Members()}, inspect())
		assert.True(t, h.Running())
		require.NoError(t, h.Stop(ctx))
		assert.False(t, h.Running())
		assert.Nil(t, h.Exited(ctx), "Exited must return nil after Stop")
		require.NoError(t, h.Archive(ctx))
		assert.Equal(t, cluster.DataEmpty, inspect().Kind)
		h.Damage("torn")
		assert.EqualExportedValues(t, cluster.DataInfo{Kind: cluster.DataDamaged, Reason: "torn"}, inspect())
		h.SetData(7, 8)
		assert.EqualExportedValues(t, cluster.DataInfo{Kind: cluster.DataMember, ClusterID: 7, MemberID: 8}, inspect())
		assert.Same(t, h, c.Host("http://B:2380/x", "http://b:2380"))
		calls := lines(c.Calls())
		assert.Equal(t, []string{"stop 2", "archive 2"}, calls[len(calls)-2:])
	})
}

// A member that has lost its data cannot restart with the same ID.
func TestMemberPanicsIfRestartedWithEmptyDataDirectory(t *testing.T) {
	bubble(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		id := startLearner(t, c, "http://b:2380")
		h := c.HostOf(id)
		for range 3 { // the server panics at every start
			c.Wipe(id)
			require.NoError(t, h.Start(t.Context(), spec(c, id, "m2")))
			time.Sleep(55 * time.Millisecond)
			l, err := c.PeerMembers(within(t, time.Second), at(c, id))
			require.NoError(t, err)
			assert.Empty(t, l.Members[0].ClientURLs, "a server without data must list its initial cluster")
			time.Sleep(time.Second)
			require.NotNil(t, h.Exited(t.Context()))
			assert.Equal(t, 2, h.Exited(t.Context()).Code)
			assert.ErrorContains(t, h.Exited(t.Context()), "tocommit(12) is out of range [lastIndex(0)]")
		}
		assert.False(t, c.QuorumLost())
	})
}

// etcd 3.7.3 passes the version check, but cannot read the publish entries of 3.5.
func TestEtcd373PanicsWhenJoiningEtcd35Cluster(t *testing.T) {
	for name, setVersion := range map[string]func(*clustertest.Cluster){
		"set for the host": func(c *clustertest.Cluster) { c.Host("http://b:2380").SetVersion("3.7.3") },
		"set for the ID":   func(c *clustertest.Cluster) { c.SetVersion(2, "3.7.3") },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				c.SetVersion(1, "3.5.35")
				setVersion(c)
				start(t, c, add(t, c, "http://b:2380", true))
				time.Sleep(time.Second)
				exit := c.Host("http://b:2380").Exited(t.Context())
				require.NotNil(t, exit)
				assert.Equal(t, 2, exit.Code)
			})
		})
	}
}

func TestLearnerCrashesVotersOfEtcd34OnlyIfItIsSetTo36OrLater(t *testing.T) {
	for name, tc := range map[string]struct {
		voters  string
		learner string // "" for the default release
		crash   bool
	}{
		"3.6 into 3.4":     {"3.4.13", "3.6.18", true},
		"3.5 into 3.4":     {"3.4.13", "3.5.37", false},
		"3.6 into 3.5":     {"3.5.37", "3.6.18", false},
		"default into 3.4": {"3.4.13", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				for _, m := range c.Members() {
					c.SetVersion(m.ID, tc.voters)
				}
				if tc.learner != "" {
					c.Host(url(4)).SetVersion(tc.learner)
				}
				start(t, c, add(t, c, url(4), true))
				time.Sleep(time.Minute)
				if !tc.crash {
					assert.Len(t, c.LiveVoters(), 3)
					return
				}
				require.Empty(t, c.LiveVoters())
				assert.ErrorContains(t, c.HostOf(1).Exited(t.Context()), "panic: not implemented")
			})
		})
	}
}

func TestRestartOfVoterWithDefaultReleaseKeepsVoterOfEtcd34Running(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetVersion(2, "3.4.13")
		c.Kill(3)
		c.Restart(3)
		time.Sleep(time.Minute)
		assert.Len(t, c.LiveVoters(), 3)
	})
}

func TestPeerMembersShowsInitialClusterUntilDataArrives(t *testing.T) {
	bubble(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		c.Timing.CatchUp = time.Second
		c.Put(100)
		id := add(t, c, "http://b:2380", true)
		start(t, c, id)
		time.Sleep(55 * time.Millisecond)
		l, err := c.PeerMembers(within(t, time.Second), at(c, id))
		require.NoError(t, err)
		assert.Equal(t, []cluster.Member{{ID: 1, Name: "m1", PeerURLs: []string{"http://a:2380"}}, {ID: 2, Name: "m2", PeerURLs: []string{"http://b:2380"}}}, l.Members)
		time.Sleep(2 * time.Second)
		l, err = c.PeerMembers(within(t, time.Second), at(c, id))
		require.NoError(t, err)
		assert.Equal(t, c.Members(), l.Members)
	})
}

func TestClientPortDelayDependsOnVersionAndSnapshot(t *testing.T) {
	const m = time.Millisecond
	for name, tc := range map[string]struct {
		version  string
		snapshot bool
		index    int
		act      func(t *testing.T, c *clustertest.Cluster)
		listed   time.Duration
		caughtUp time.Duration
		serves   time.Duration // time until the client port responds; 0 for never
	}{
		"by the log":                      {version: "3.6.16", index: 100, listed: 100 * m, caughtUp: 110 * m, serves: 150 * m},
		"by snapshot":                     {version: "3.6.16", snapshot: true, index: 100, listed: 100 * m, caughtUp: 200 * m, serves: 7050 * m},
		"by snapshot, 3.5":                {version: "3.5.35", snapshot: true, index: 100, listed: 100 * m, caughtUp: 200 * m, serves: 200 * m},
		"by snapshot, idle":               {version: "3.7.3", snapshot: true, index: 9000, listed: 100 * m, caughtUp: 200 * m},
		"by snapshot, idle, then written": {version: "3.7.3", snapshot: true, index: 9000, act: func(_ *testing.T, c *clustertest.Cluster) { time.Sleep(20 * time.Second); c.Put(1) }, listed: 100 * m, caughtUp: 200 * m, serves: 20 * time.Second},
		"by snapshot, idle, then barrier": {version: "3.7.3", snapshot: true, index: 9000, act: func(t *testing.T, c *clustertest.Cluster) {
			time.Sleep(8 * time.Second)
			assert.NoError(t, barrier(c, within(t, time.Second), at(c, 1)))
		}, listed: 100 * m, caughtUp: 200 * m, serves: 8000 * m},
		"by snapshot, promoted early": {version: "3.7.3", snapshot: true, index: 9000, act: func(t *testing.T, c *clustertest.Cluster) {
			time.Sleep(300 * m)
			assert.NoError(t, c.Promote(within(t, time.Second), at(c, 1), 2))
		}, listed: 100 * m, caughtUp: 200 * m, serves: 7050 * m},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				c.SetVersion(0, tc.version)
				c.SnapshotJoin(tc.snapshot)
				c.Put(tc.index)
				id := add(t, c, "http://b:2380", true)
				var act sync.WaitGroup
				defer act.Wait()
				if tc.act != nil {
					act.Go(func() { tc.act(t, c) })
				}
				start(t, c, id)
				tolerance := float64(20 * m)
				began := time.Now()
				for m, _ := c.Member(id); m.Name == ""; m, _ = c.Member(id) {
					time.Sleep(time.Millisecond)
				}
				assert.InDelta(t, tc.listed, time.Since(began), tolerance)
				waitCaughtUp(t, c, id)
				assert.InDelta(t, tc.caughtUp, time.Since(began), tolerance)
				if tc.serves == 0 {
					_, err := c.Status(within(t, time.Hour), at(c, id))
					assert.ErrorIs(t, err, context.DeadlineExceeded)
					return
				}
				_, err := c.Status(within(t, time.Hour), at(c, id))
				require.NoError(t, err)
				assert.InDelta(t, tc.serves, time.Since(began), tolerance)
			})
		})
	}
}

// During the restore, the leader considers the member caught up although it has applied nothing.
func TestReadFailsUntilSnapshotIsRestored(t *testing.T) {
	bubble(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		c.SnapshotJoin(true)
		c.Put(10_000)
		c.ReceiveRate(2, 10_000)
		c.ApplyRate(2, 1_000)
		id := add(t, c, "http://b:2380", true)
		start(t, c, id)
		to := at(c, id)
		to.MetricsURL = "http://b:2381"
		metrics := func() cluster.Metrics {
			m, err := c.Metrics(within(t, time.Second), to)
			require.NoError(t, err)
			return m
		}
		time.Sleep(600 * time.Millisecond)
		assert.True(t, metrics().Receiving)
		assert.InDelta(t, 500_000, metrics().Received, 10_000)
		assert.ErrorContains(t, c.Promote(within(t, time.Second), at(c, 1), id), "in sync")
		time.Sleep(time.Second)
		assert.True(t, metrics().Receiving)
		assert.Zero(t, metrics().Applied)
		assert.InDelta(t, 7*time.Second, took(func() {
			_, err := c.Read(within(t, time.Hour), at(c, id))
			assert.Error(t, err)
		}), float64(time.Second))
		waitCaughtUp(t, c, id)
		assert.False(t, metrics().Receiving)
		info, err := c.HostOf(id).Inspect(t.Context())
		require.NoError(t, err)
		assert.True(t, info.Snapshot)
	})
}

func TestFailedSnapshotsAreCountedAndRetried(t *testing.T) {
	bubble(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		c.SnapshotJoin(true)
		c.Put(1000)
		c.BreakSnapshots(2, 2)
		id := add(t, c, "http://b:2380", true)
		start(t, c, id)
		to := at(c, id)
		to.MetricsURL = "http://b:2381"
		waitCaughtUp(t, c, id)
		m, err := c.Metrics(within(t, time.Second), to)
		require.NoError(t, err)
		assert.Equal(t, uint64(2), m.Failed)
		assert.Greater(t, m.Received, uint64(300_000))

		// A transfer also fails if the link is cut for too long.
		c.Wipe(id)
		require.NoError(t, c.Remove(within(t, time.Second), at(c, 1), id))
		time.Sleep(2 * time.Second)
		c.ReceiveRate(3, 1000)
		id = add(t, c, "http://b:2380", true)
		start(t, c, id)
		time.Sleep(600 * time.Millisecond)
		to.ID = id
		for _, cut := range []time.Duration{4 * time.Second, 6 * time.Second} {
			c.CutPeer(id)
			time.Sleep(cut)
			m, err = c.Metrics(within(t, time.Second), to)
			require.NoError(t, err)
			assert.Equal(t, cut < 5*time.Second, m.Receiving)
			c.HealPeer(id)
		}
		waitCaughtUp(t, c, id)
		m, err = c.Metrics(within(t, time.Second), to)
		require.NoError(t, err)
		assert.Equal(t, uint64(1), m.Failed)

		// If BreakSnapshots gets a negative count, every transfer fails.
		c.BreakSnapshots(4, -1)
		c.Timing.CatchUp = 0
		require.NoError(t, c.Remove(within(t, time.Second), at(c, 1), id))
		c.Wipe(id)
		time.Sleep(2 * time.Second)
		id = add(t, c, "http://b:2380", true)
		start(t, c, id)
		to.ID = id
		time.Sleep(time.Minute)
		m, err = c.Metrics(within(t, time.Second), to)
		require.NoError(t, err)
		assert.Greater(t, m.Failed, uint64(100))
		assert.Zero(t, m.Applied)
	})
}

func TestRestartStartsServerAfterKillOrAddRaw(t *testing.T) {
	bubble(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		id := startLearner(t, c, "http://b:2380")
		c.Kill(id)
		c.Put(50)
		c.Restart(id)
		waitCaughtUp(t, c, id)
		waitServing(t, c, id)

		raw := c.AddRaw(cluster.Member{Name: "x", PeerURLs: []string{url(3)}, ClientURLs: []string{"http://c:2379"}})
		assert.Len(t, c.LiveVoters(), 1)
		c.Restart(raw)
		assert.Len(t, c.LiveVoters(), 2)
		_, err := c.Status(within(t, time.Second), at(c, raw))
		assert.NoError(t, err, "a member from AddRaw must serve immediately after Restart")
	})
}

func TestServerWithOtherClustersDataRunsButNeverJoins(t *testing.T) {
	bubble(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		id := add(t, c, "http://b:2380", true)
		h := c.Host("http://b:2380")
		h.SetData(7, 8)
		require.NoError(t, h.Start(t.Context(), spec(c, id, "m2")))
		time.Sleep(time.Minute)
		assert.True(t, h.Running())
		m, _ := c.Member(id)
		assert.Empty(t, m.Name)
		_, err := c.Read(within(t, time.Minute), at(c, id))
		assert.Error(t, err)
	})
}
