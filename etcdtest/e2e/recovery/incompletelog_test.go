package recovery_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

// fillTwoSegments writes until the log has a second file with several entries, and returns both files.
func (h *host) fillTwoSegments() (oldest, newest string) {
	cli := h.dial(h)
	for range 75 {
		_, err := cli.Put(kit.Within(h.t, waitTimeout), "large", strings.Repeat("v", 1_000_000))
		require.NoError(h.t, err)
	}
	_, err := cli.Delete(kit.Within(h.t, waitTimeout), "large")
	require.NoError(h.t, err)
	segments, err := filepath.Glob(filepath.Join(h.dir, "member", "wal", "*.wal"))
	require.NoError(h.t, err)
	require.Len(h.t, segments, 2)
	return segments[0], segments[1]
}

// loseFile takes a file out of the log, until undo is called.
func (h *host) loseFile(path string) (undo func()) {
	require.NoError(h.t, os.Rename(path, path+".lost"))
	return func() { require.NoError(h.t, os.Rename(path+".lost", path)) }
}

// loseBlock fills a block of a file with zeros, until undo is called.
func (h *host) loseBlock(path string) (undo func()) {
	const size, offset = 4096, 100 * 4096
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	require.NoError(h.t, err)
	h.t.Cleanup(func() { _ = f.Close() })
	block := make([]byte, size)
	_, err = f.ReadAt(block, offset)
	require.NoError(h.t, err)
	_, err = f.WriteAt(make([]byte, size), offset)
	require.NoError(h.t, err)
	return func() {
		_, err := f.WriteAt(block, offset)
		require.NoError(h.t, err)
	}
}

// etcd reads its log only at the start, so it keeps serving after each of these faults.
func TestRestartKeepsServerRunningIfItsLogLacksFileOrBlock(t *testing.T) {
	level.Need(t, level.Large)
	onEachRelease(t, "", func(t *testing.T, release string) {
		s := newSite(t, release, "", 1)
		h := s.hosts[0]
		oldest, newest := h.fillTwoSegments()
		faults := []struct {
			cause   func() (undo func())
			refusal string
		}{
			{func() func() { return h.loseFile(oldest) }, "lacks the file with the entries before"},
			{func() func() { return h.loseBlock(oldest) }, "is damaged after index"},
			{func() func() { return h.loseBlock(newest) }, "but the database has applied"},
			{func() func() { return h.loseFile(newest) }, "but the database has applied"},
		}
		for _, fault := range faults {
			undo := fault.cause()
			err := h.restart()
			require.ErrorIs(t, err, member.ErrDataDamaged)
			require.Regexp(t, fault.refusal+".*Next: keep etcd running, and save its keys", err.Error())
			s.requireKeys(h)
			undo()
		}
		require.NoError(t, h.restart())
		s.requireKeys(h)

		h.stop() // the rest shows that each refusal was necessary
		intact := h.t.TempDir()
		require.NoError(t, os.CopyFS(intact, os.DirFS(h.dir)))
		for _, fault := range faults {
			fault.cause()
			err := h.join(func(c *member.Config) { c.StallTimeout = 15 * time.Second })
			if err == nil { // without the end of its log, 3.5 responds, but skips entries up to the database's index
				require.Contains(t, fault.refusal, "the database has applied")
				_, err = h.dial(h).Put(kit.Within(t, 5*time.Second), "skipped", "")
				require.Regexp(t, "deadline exceeded|timed out", err)
			} else {
				require.ErrorContains(t, err, "no endpoint responds", "etcd exits, or runs without serving")
			}
			h.stop()
			require.NoError(t, os.RemoveAll(h.dir))
			require.NoError(t, os.CopyFS(h.dir, os.DirFS(intact)))
		}
		require.NoError(t, h.join())
		s.requireKeys(h)
	})
}

// etcd purges such a file itself.
func TestRestartAcceptsLogThatLacksFileFromBeforeLastSnapshot(t *testing.T) {
	level.Need(t, level.Large)
	onEachRelease(t, "", func(t *testing.T, release string) {
		s := newSite(t, release, "", 1)
		h := s.hosts[0]
		h.settings = map[string]string{"snapshot-count": "3"}
		require.NoError(t, h.restart())
		oldest, _ := h.fillTwoSegments()
		require.NoError(t, os.Remove(oldest))
		require.NoError(t, h.restart())
		s.requireKeys(h)
	})
}
