package recovery_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// In these tests a voter with a separate WAL directory loses its database.

// joinerWithWALDir returns a joiner with Rejoin. Its DataDir is a program's wrapper of manifest.DataDir.
func (r *restorable) joinerWithWALDir(s *etcdtest.Server) *learner.LearnerJoiner {
	config := kit.Config(r.t, s)
	kit.OnDisk(s)(&config)
	config.Rejoin, config.AcceptNoMargin = true, true
	config.DataDir = struct{ member.DataDir }{manifest.DataDir{Dir: s.Dir, WALDir: filepath.Join(s.Dir, "log")}}
	config.Start = func(_ context.Context, spec member.StartSpec) error {
		return s.StartArgs(spec.InitialCluster, walDirOf(s))
	}
	j, err := learner.NewJoiner(r.client(), s.Name, config)
	require.NoError(r.t, err)
	return j
}

func (r *restorable) joinWithWALDir(s *etcdtest.Server) error {
	_, err := r.joinerWithWALDir(s).Join(kit.Within(r.t, 2*time.Minute), s.PeerURL)
	return err
}

func loseDatabase(t *testing.T, s *etcdtest.Server) {
	s.Stop()
	require.NoError(t, os.RemoveAll(filepath.Join(s.Dir, "member")))
}

// The data directory first returns, as after a late mount. It is then lost, and the test follows the hint.
func TestRestoredVoterWithoutItsDatabaseIsRefusedAndReplaced(t *testing.T) {
	for _, release := range []string{"3.4.13", "3.5.37", "3.6.18", kit.NewestRelease} {
		t.Run(release, func(t *testing.T) {
			r := newRestorable(t, release, 3)
			r.restore(withWALDir())
			s := r.Servers()[2]
			kit.RequireWritableWith(t, r.ClientFor(s))
			old, data, unmounted := r.idOf(s), filepath.Join(s.Dir, "member"), filepath.Join(s.Dir, "unmounted")
			s.Stop()
			require.NoError(t, os.Rename(data, unmounted))
			kit.RequireUnchangedError(t, r.joinWithWALDir(s), member.ErrDataDamaged)
			require.NoError(t, os.Rename(unmounted, data))
			require.NoError(t, r.joinWithWALDir(s))
			r.requireKeysAt(r.ClientFor(s))

			loseDatabase(t, s)
			require.ErrorContains(t, r.joinWithWALDir(s), "call Replace with this member's ID and Config.Rejoin")
			_, err := r.joinerWithWALDir(s).Replace(kit.Within(t, 3*time.Minute), old, s.PeerURL)
			require.NoError(t, err)
			r.requireKeysAt(r.ClientFor(s))
		})
	}
}

func TestOnlyRestoredVoterIsStartedUntilItLosesItsDatabase(t *testing.T) {
	r := newRestorable(t, "3.5.37", 1)
	r.restore(withWALDir())
	s := r.Servers()[0]
	s.Kill()
	require.NoError(t, r.joinWithWALDir(s))
	_, err := r.joinerWithWALDir(s).Restart(kit.Within(t, 2*time.Minute), s.PeerURL)
	require.NoError(t, err)
	r.requireKeysAt(r.first())

	loseDatabase(t, s)
	require.ErrorContains(t, r.joinWithWALDir(s), "restore a snapshot as docs/procedures/recovery.md describes")

	t.Log("a start without the library shows the harm")
	r.start(s)
	require.Zero(t, r.keysAt(r.first()))
}

// The log of a cluster that was never restored has all keys, so etcd 3.5 rebuilds the database.
func TestVoterWithCompleteLogIsStartedWithoutItsDatabase(t *testing.T) {
	r := newRestorable(t, "3.5.37", 1)
	s := r.NewServer("second")
	require.NoError(t, r.joinWithWALDir(s))
	loseDatabase(t, s)
	require.NoError(t, r.joinWithWALDir(s))
	r.requireKeysAt(r.ClientFor(s))
}

// That member has received the restored keys in a snapshot, so its log has a gap on which etcd exits.
func TestLaterMemberOfRestoredClusterExitsWithoutItsDatabase(t *testing.T) {
	r := newRestorable(t, "3.5.37", 1)
	r.restore(withWALDir())
	s := r.NewServer("second")
	require.NoError(t, r.joinWithWALDir(s))
	s.Stop()
	require.NoError(t, r.joinWithWALDir(s), "the quorum needs this voter")
	r.requireKeysAt(r.ClientFor(s))
	loseDatabase(t, s)
	require.ErrorContains(t, r.joinWithWALDir(s), "etcd exited")
}
