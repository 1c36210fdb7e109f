package facts_test

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

// The joiner's disk is too small for the snapshot. After each failed transfer, the leader wrongly
// reports the joiner as disconnected. The error must mention failed snapshots and a full disk.
func TestJoinHintsAtFullDiskIfSnapshotsFail(t *testing.T) {
	t.Parallel()
	for _, version := range kit.Repetitions("3.5.37", "3.7.5") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			kit.SkipUnlessAllVersions(t)
			c := etcdtest.Start(t, 1, etcdtest.WithVersion(version), etcdtest.WithArgs("--snapshot-count=100"))
			s := c.NewServer("new")
			require.NoError(t, os.MkdirAll(s.Dir, 0o700))
			// etcd preallocates two WAL files of 64 MiB. With less space, it may exit before it
			// listens.
			if err := syscall.Mount("tmpfs", s.Dir, "tmpfs", 0, "size=160m"); err != nil {
				t.Skipf("cannot mount a small file system: %v", err)
			}
			t.Cleanup(func() {
				s.Kill()
				assert.NoError(t, syscall.Unmount(s.Dir, syscall.MNT_DETACH))
			})
			c.PutMiB(96)
			_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, s, func(cfg *member.Config) { cfg.StallTimeout = 15 * time.Second })
			require.ErrorIs(t, err, member.ErrStalled)
			assert.NotErrorIs(t, err, member.ErrOneWay)
			assert.ErrorContains(t, err, "failed snapshot transfers: ")
			assert.ErrorContains(t, err, "free disk space")
		})
	}
}
