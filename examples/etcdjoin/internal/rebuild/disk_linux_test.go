package rebuild

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
)

// restoredLayout returns old data with restored data beside it. Each directory has a file "age".
func restoredLayout(t *testing.T, wal string) (layout, *rebuildRecord) {
	root := t.TempDir()
	l := layout{manifest.DataDir{Dir: root + "/data"}}
	if wal != "" {
		l.WALDir = root + wal
	}
	for age, data := range map[string]layout{"old": l, "new": l.staged()} {
		for _, dir := range []string{string(data.member()), data.wal()} {
			require.NoError(t, os.MkdirAll(dir, 0o700))
			writeFile(t, dir, "age", age)
		}
	}
	return l, &rebuildRecord{At: time.Now(), ClusterID: 2}
}

func TestSwapContinuesAfterEachMoveAndNeverPairsLogWithOtherDatabase(t *testing.T) {
	for wal, moves := range map[string]int{"": 2, "/data/member/log": 2, "/data/log": 4, "/log/": 4} {
		l, marker := restoredLayout(t, wal)
		want := preparing
		for range moves {
			require.Equal(t, want, l.state(marker, 0), wal)
			require.NoError(t, l.remainingMoves(marker.At)[0].do())
			if exists(l.wal()) {
				assert.Equal(t, readFile(t, l.wal()+"/age"), readFile(t, l.Dir+"/member/age"), wal)
			}
			want = swapping
		}
		assert.Empty(t, l.remainingMoves(marker.At))
		assert.Equal(t, installed, l.state(marker, marker.ClusterID))
		require.NoError(t, l.removeWorkDirs())
		for _, p := range l.parts() {
			assert.Equal(t, "new", readFile(t, string(p)+"/age"))
			assert.Equal(t, "old", readFile(t, p.archive(marker.At)+"/age"))
		}
	}
}

func TestSwapArchivesDirectoryThatEtcdHasCreatedInBetween(t *testing.T) {
	l, marker := restoredLayout(t, "")
	require.NoError(t, l.remainingMoves(marker.At)[0].do())
	require.NoError(t, os.MkdirAll(l.Dir+"/member/snap", 0o700))
	require.Equal(t, swapping, l.state(marker, 0))
	for _, m := range l.remainingMoves(marker.At) {
		require.NoError(t, m.do())
	}
	assert.Equal(t, "new", readFile(t, l.Dir+"/member/age"))
	assert.Equal(t, "old", readFile(t, l.member().archive(marker.At)+"/age"))
	assert.DirExists(t, l.member().archive(marker.At)+"-2/snap")
}

func TestSwapIsNotContinuedIfRestoredPartWasDeleted(t *testing.T) {
	for i := range 2 {
		l, marker := restoredLayout(t, "/log")
		require.NoError(t, l.remainingMoves(marker.At)[0].do())
		require.NoError(t, os.RemoveAll(l.parts()[i].workDir()))
		assert.Equal(t, preparing, l.state(marker, 0))
	}
}

func TestMarkerOfEarlierVersionContinuesSwapAndKeepsItsKeys(t *testing.T) {
	const recorded = "testdata/marker-f5f81994.json"
	marker, err := readRecord(recorded)
	require.NoError(t, err)
	l, _ := restoredLayout(t, "")
	require.NoError(t, os.Rename(l.Dir+"/member", l.Dir+"/member-archived-20261228T040306Z"))
	assert.Equal(t, swapping, l.state(marker, 0))
	require.NoError(t, marker.write(l.finished()))
	assert.JSONEq(t, readFile(t, recorded), readFile(t, l.finished()))
}

// A damaged marker does not show whether the data was swapped.
func TestAdviceForDamagedMarkerWarnsOfSecondCluster(t *testing.T) {
	_, err := readRecord(writeFile(t, t.TempDir(), "marker", "{"))
	assert.ErrorContains(t, err, "only if the old cluster has no quorum")
}
