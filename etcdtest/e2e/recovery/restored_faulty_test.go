package recovery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

// giveUpSoon shortens the wait for missing revisions.
func giveUpSoon(c *member.Config) { c.StallTimeout = 15 * time.Second }

func requireLacksRevisions(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, cluster.ErrDiverged)
	require.ErrorContains(t, err, "lacks revisions")
	t.Log(err)
}

func requireLastCopyIsKept(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, member.ErrHazard)
	require.Regexp(t, "last-copy-of-writes.*Cluster not changed", err)
}

// compactLogs follows the error's advice for the damaged member s.
func compactLogs(r *restorable, s *etcdtest.Server) {
	require.NoError(r.t, member.Remove(kit.Within(r.t, time.Minute), r.client(), r.idOf(s), member.Config{}))
	for _, flags := range [][]string{{"--snapshot-count=1"}, nil} {
		for _, voter := range r.Servers() {
			voter.Stop()
			r.start(voter, flags...)
			r.requireKeysAt(r.ClientFor(voter))
		}
	}
	require.NoError(r.t, r.join(s, rejoin))
}

// restoreAgain follows the advice for a copied database. A restart is not enough, because etcd skips all writes until
// its new log has reached the index in that database.
func restoreAgain(r *restorable, s *etcdtest.Server) {
	_, err := r.first().Put(kit.Within(r.t, time.Second), "skipped", "")
	require.Error(r.t, err)
	s.Kill()
	s.Wipe()
	r.restore(withWALDir())
	require.NoError(r.t, r.join(s))
}

func TestJoinAfterFaultyRestoreFailsAndItsAdviceHelps(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		releases []string
		voters   int
		method   restoreMethod
		repair   func(*restorable, *etcdtest.Server)
	}{
		"one voter without --wal-dir":    {[]string{"3.4.13", "3.6.18", toolsRelease}, 1, withoutWALDir, compactLogs},
		"three voters without --wal-dir": {[]string{"3.5.37", toolsRelease}, 3, withoutWALDir, compactLogs},
		"one copied database":            {[]string{"3.4.13", "3.5.37"}, 1, byCopy, restoreAgain},
		"three copied databases":         {[]string{"3.5.37"}, 3, byCopy, restoreAgain},
	} {
		for _, release := range kit.Repetitions(t, tc.releases...) {
			t.Run(release+"/"+name, func(t *testing.T) {
				r := newRestorable(t, release, tc.voters)
				r.restore(tc.method)
				s := r.NewServer("new")
				requireLacksRevisions(t, r.join(s, giveUpSoon))
				tc.repair(r, s)
				r.requireKeysAt(r.ClientFor(s))
				kit.RequireWritableWith(t, r.ClientFor(s))
			})
		}
	}
}

// etcd 3.5 replays its log for 100,000 entries, so the writes do not end the fault.
func TestReplaceKeepsOnlyVoterWithRestoredKeysWhileManyClientsWrite(t *testing.T) {
	r := newRestorable(t, "3.5.37", 1)
	r.restore(withoutWALDir)
	r.WritersTo(manyWriters, 20*time.Millisecond, r.Servers()...)
	s := r.NewServer("new")
	requireLacksRevisions(t, r.replace(r.Servers()[0], s, giveUpSoon))
	s.Kill()
	r.requireKeysAt(r.first())
}

// Each transaction fails on the voter, and creates a revision on a member that lacks the key.
func TestReplaceKeepsOnlyVoterWithRestoredKeysIfNewMemberHasMoreRevisions(t *testing.T) {
	r := newRestorable(t, "3.5.37", 1)
	r.restore(withoutWALDir)
	cli, ctx := r.first(), kit.Within(t, time.Minute)
	for range savedKeys + 20 {
		_, err := cli.Txn(ctx).If(clientv3.Compare(clientv3.Version("saved/0"), "=", 0)).Then(clientv3.OpPut("empty", "")).Commit()
		require.NoError(t, err)
	}
	err := r.replace(r.Servers()[0], r.NewServer("new"), giveUpSoon)
	require.ErrorIs(t, err, cluster.ErrDiverged)
	require.ErrorContains(t, err, "has more revisions")
	r.requireKeysAt(cli)
}

// Two of the three voters have no data from the restore, as if they had joined after it.
func TestRepeatedReplaceKeepsLastOfThreeVotersWithRestoredKeys(t *testing.T) {
	t.Parallel()
	for _, release := range kit.Repetitions(t, "3.5.37", toolsRelease) {
		for _, order := range []string{"add first", "remove first"} {
			t.Run(release+"/"+order, func(t *testing.T) {
				r := newRestorable(t, release, 3)
				last := r.Servers()[0]
				r.restore(func(r *restorable, s *etcdtest.Server, snapshot string) {
					if s == last {
						withoutWALDir(r, s, snapshot)
					}
				})
				require.Zero(t, r.keysAt(r.ClientFor(r.Servers()[1])))
				successor, requireRefusal := last, requireLacksRevisions
				if order == "add first" {
					successor, requireRefusal = r.NewServer("new"), requireLastCopyIsKept
				}
				for range 2 {
					requireRefusal(t, r.replace(last, successor, giveUpSoon, rejoin))
					r.requireKeysAt(r.first())
				}
			})
		}
	}
}
