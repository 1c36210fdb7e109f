package join_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

// The joiner's quota, and more data than that.
const (
	smallQuota = 16 << 20
	moreMiB    = 20
)

func cramped(c *etcdtest.Cluster, name string) *etcdtest.Server {
	return c.NewServer(name, etcdtest.WithQuota(smallQuota))
}

// served makes the start hook wait until the server serves. With such a small database, Join would
// not wait to read the quota.
func served(s *etcdtest.Server) func(*member.Config) {
	return func(cfg *member.Config) {
		start := cfg.Start
		cfg.Start = func(ctx context.Context, spec member.StartSpec) error {
			return errors.Join(start(ctx, spec), s.WaitServing(ctx))
		}
	}
}

// takesAllWrites makes several writes, because the first write beyond a member's quota still
// succeeds.
func takesAllWrites(t *testing.T, c *etcdtest.Cluster) {
	t.Helper()
	for range 5 {
		kit.RequireWritable(t, c)
		time.Sleep(50 * time.Millisecond) // the alarm follows the write asynchronously
	}
	assert.Empty(t, c.Alarms())
}

// Even a learner raises NOSPACE when it exceeds its own quota. The whole cluster then rejects
// writes until the learner is removed and the alarm is disarmed.
func TestJoinWithTooSmallQuotaFailsAndLeavesClusterWritable(t *testing.T) {
	t.Parallel()
	kit.SkipUnlessAllVersions(t)
	for _, v := range kit.ReleasesToTest(t) {
		t.Run(v, func(t *testing.T) {
			t.Parallel()
			c := etcdtest.Start(t, 1, etcdtest.WithVersion(v))
			c.PutMiB(moreMiB)

			s := cramped(c, "early")
			_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, s, served(s))
			require.ErrorIs(t, err, member.ErrQuota)
			takesAllWrites(t, c)

			// The learner raises the alarm before Join reads its quota.
			s = cramped(c, "late")
			_, err = kit.JoinLearner(t, kit.Within(t, time.Minute), c, s, kit.OnDisk(s), untilItsAlarm(c))
			require.ErrorIs(t, err, member.ErrQuota)
			assert.Len(t, kit.MemberStrings(t, c.Client()), 1)
			takesAllWrites(t, c)

			// The caller cancels after the alarm was raised.
			ctx, cancel := context.WithCancel(kit.Within(t, time.Minute))
			s = cramped(c, "given-up")
			_, err = kit.JoinLearner(t, ctx, c, s, kit.OnDisk(s), untilItsAlarm(c), func(cfg *member.Config) {
				start := cfg.Start
				cfg.Start = func(ctx context.Context, spec member.StartSpec) error {
					defer cancel()
					return start(ctx, spec)
				}
			})
			require.Error(t, err)
			takesAllWrites(t, c)
		})
	}
}

// untilItsAlarm has the start hook return once the server has raised its alarm.
func untilItsAlarm(c *etcdtest.Cluster) func(*member.Config) {
	return func(cfg *member.Config) {
		start := cfg.Start
		cfg.Start = func(ctx context.Context, spec member.StartSpec) error {
			err := start(ctx, spec)
			for err == nil && ctx.Err() == nil && len(c.Alarms()) == 0 {
				_ = kit.PutOne(ctx, c)
			}
			return err
		}
	}
}

// In each case, the joiner's quota or the relevant database size is hard to read.
func TestJoinDetectsTooSmallQuotaWithIncompleteInformation(t *testing.T) {
	t.Parallel()
	hidden := etcdtest.WithClientURLs(func(string) []string {
		l := etcdtest.NewLink(t, "")
		l.Refuse()
		return []string{l.URL()}
	})
	for name, tc := range map[string]struct {
		voters  int
		options []etcdtest.Option
		prepare func(*testing.T, *etcdtest.Cluster)
		through func(*etcdtest.Cluster) *clientv3.Client // nil for the default client
		change  func(*etcdtest.Cluster) func(*member.Config)
	}{
		"its own database alone is larger": {1, nil, emptied, nil, nil},
		"metrics that need a certificate":  {1, []etcdtest.Option{etcdtest.WithTLS()}, putMore, nil, nil},
		"a metrics port that is closed": {1, nil, putMore, nil, func(c *etcdtest.Cluster) func(*member.Config) {
			return func(cfg *member.Config) { cfg.MetricsURL = kit.DeadURL(c) }
		}},
		"the leader's client port is closed to us": {3, []etcdtest.Option{kit.LongElectionTimeout, etcdtest.ForVoter(1, hidden), etcdtest.ForVoter(2, hidden)}, func(t *testing.T, c *etcdtest.Cluster) {
			if open := c.Servers()[2]; c.Leader() == open {
				_, err := c.ClientFor(open).MoveLeader(t.Context(), c.Servers()[0].MemberID())
				require.NoError(t, err)
			}
			c.PutMiB(moreMiB)
		}, func(c *etcdtest.Cluster) *clientv3.Client { return c.ClientFor(c.Servers()[2]) }, nil},
		"the alarm of a member that is gone": {1, nil, func(t *testing.T, c *etcdtest.Cluster) {
			c.PutMiB(moreMiB)
			old := cramped(c, "old")
			kit.Remove(t, c, alarmed(t, c, old))
			old.Kill()
		}, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kit.SkipUnlessAllVersions(t)
			c := etcdtest.Start(t, tc.voters, append(tc.options, etcdtest.WithVersion("3.7.4"))...)
			tc.prepare(t, c)
			through := c.Client()
			if tc.through != nil {
				through = tc.through(c)
			}
			client := cluster.NewClient(through, cluster.ClientConfig{PeerTLS: c.PeerTLS()})
			t.Cleanup(client.Close)
			s := cramped(c, "cramped")
			changes := []func(*member.Config){kit.OnDisk(s), served(s)}
			if tc.change != nil {
				changes = append(changes, tc.change(c))
			}
			_, err := kit.JoinWith(t, kit.Within(t, time.Minute), kit.AsLearner, client, s, changes...)
			require.ErrorIs(t, err, member.ErrQuota)
			c.ClearAlarms() // the alarm of the earlier member
			takesAllWrites(t, c)
		})
	}
}

func putMore(_ *testing.T, c *etcdtest.Cluster) { c.PutMiB(moreMiB) }

// emptied leaves the cluster with a small database and a log that still has all deleted data. With
// 100 or more entries, the leader would send a snapshot instead.
func emptied(t *testing.T, c *etcdtest.Cluster) {
	ctx := kit.Within(t, time.Minute)
	for i := range moreMiB {
		_, err := c.Client().Put(ctx, fmt.Sprintf("etcdtest/%d", i), strings.Repeat("x", 1<<20))
		require.NoError(t, err)
	}
	deleted, err := c.Client().Delete(ctx, "etcdtest/", clientv3.WithPrefix())
	require.NoError(t, err)
	_, err = c.Client().Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical())
	require.NoError(t, err)
	_, err = c.Client().Defragment(ctx, c.Endpoints()[0])
	require.NoError(t, err)
}

// alarmed adds a server as a learner and writes until it has raised its alarm.
func alarmed(t *testing.T, c *etcdtest.Cluster, s *etcdtest.Server) cluster.ID {
	id := c.AddLearner(s)
	require.NoError(t, s.Start(c.InitialCluster(s)))
	for len(c.Alarms()) == 0 {
		_ = kit.PutOne(t.Context(), c)
	}
	return cluster.ID(id)
}

// The first call removes the member but ends before it disarms the alarm.
func TestRepeatedRemoveDisarmsAlarmOfRemovedMember(t *testing.T) {
	t.Parallel()
	kit.SkipUnlessAllVersions(t)
	c := etcdtest.Start(t, 1, etcdtest.WithVersion("3.7.4"))
	c.PutMiB(moreMiB)
	id, client := alarmed(t, c, cramped(c, "cramped")), kit.NewClient(c)
	_, err := member.RemoveStep(t.Context(), client, id, member.Config{}, member.Memory{})
	require.NoError(t, err)
	require.NoError(t, member.Remove(kit.Within(t, time.Minute), client, id, member.Config{}))
	takesAllWrites(t, c)
}

// Up to 3.5 a corrupt cluster takes writes once the last NOSPACE alarm is disarmed.
func TestRemoveKeepsWritesBlockedDuringCorruptAlarm(t *testing.T) {
	t.Parallel()
	kit.SkipUnlessAllVersions(t)
	c := etcdtest.Start(t, 3, etcdtest.WithVersion("3.5.37"), kit.LongElectionTimeout)
	leaver := c.Servers()[0]
	if leaver == c.Leader() {
		leaver = c.Servers()[1]
	}
	c.RaiseAlarm(c.Leader(), etcdserverpb.AlarmType_CORRUPT)
	c.RaiseAlarm(leaver, etcdserverpb.AlarmType_NOSPACE)
	require.Error(t, kit.PutOne(kit.Within(t, 5*time.Second), c))
	require.NoError(t, member.Remove(kit.Within(t, time.Minute), kit.NewClient(c), cluster.ID(leaver.MemberID()), member.Config{}))
	require.Error(t, kit.PutOne(kit.Within(t, 5*time.Second), c), "the CORRUPT alarm stands, and writes are taken")
}
