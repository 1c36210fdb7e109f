package manifest

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

var stamp = regexp.MustCompile(`-archived-\d{8}T\d{6}Z`)

// treeWithoutTimestamps returns the files under dir, with "-archived-TIME" in their paths replaced by "-T".
func treeWithoutTimestamps(t *testing.T, dir string) map[string]string {
	t.Helper()
	plain := map[string]string{}
	for name, content := range tree(t, dir) {
		if content != "d---------" {
			plain[stamp.ReplaceAllString(name, "-T")] = content
		}
	}
	return plain
}

func kind(t *testing.T, d DataDir) cluster.DataKind {
	t.Helper()
	info, err := d.Inspect(t.Context())
	require.NoError(t, err)
	return info.Kind
}

func TestArchiveRenamesMemberDirectory(t *testing.T) {
	log := fixture(t, "used-3.5.16.wal.gz")
	dir := dirWithFiles(t, map[string][]byte{someWAL: log, database: []byte("db"), "other": []byte("kept")})
	d := DataDir{Dir: dir}
	require.NoError(t, d.Archive(t.Context()))
	want := map[string]string{
		"member-T/wal/" + filepath.Base(someWAL): string(log),
		"member-T/snap/db":                       "db",
		"other":                                  "kept",
	}
	assert.Equal(t, want, treeWithoutTimestamps(t, dir))
	assert.Equal(t, cluster.DataEmpty, kind(t, d))

	require.NoError(t, d.Archive(t.Context()), "a repeated call must succeed")
	assert.Equal(t, want, treeWithoutTimestamps(t, dir))
}

func TestArchiveSkipsEmptyDirectory(t *testing.T) {
	for name, files := range map[string]map[string][]byte{
		"empty directory":                  nil,
		"database left by a refused start": {database: fixture(t, "refused-3.5.16.db.gz")},
	} {
		t.Run(name, func(t *testing.T) {
			dir := dirWithFiles(t, files)
			before := tree(t, dir)
			require.NoError(t, DataDir{Dir: dir}.Archive(t.Context()))
			assert.Equal(t, before, tree(t, dir))
		})
	}
	require.NoError(t, DataDir{Dir: filepath.Join(t.TempDir(), "none")}.Archive(t.Context()))
}

func TestArchiveMovesDamagedData(t *testing.T) {
	d := DataDir{Dir: dirWithFiles(t, map[string][]byte{database: fixture(t, "used-3.5.16.db.gz")})}
	require.Equal(t, cluster.DataDamaged, kind(t, d))
	require.NoError(t, d.Archive(t.Context()))
	assert.Equal(t, cluster.DataEmpty, kind(t, d))
}

// Archives made within one second have the same timestamp.
func TestArchiveNeverOverwrites(t *testing.T) {
	d := DataDir{Dir: t.TempDir()}
	for _, content := range []string{"1", "2", "3"} {
		require.NoError(t, os.MkdirAll(filepath.Join(d.Dir, "member/wal"), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(d.Dir, someWAL), []byte(content), 0o600))
		require.NoError(t, d.Archive(t.Context()))
	}
	var contents []string
	for _, content := range tree(t, d.Dir) {
		if content != "d---------" {
			contents = append(contents, content)
		}
	}
	assert.ElementsMatch(t, []string{"1", "2", "3"}, contents)
}

func withSeparateWAL(t *testing.T) (d DataDir, root string) {
	t.Helper()
	root = dirWithFiles(t, map[string][]byte{
		"data/" + database:                  fixture(t, "used-3.5.16.db.gz"),
		"log/wal/" + filepath.Base(someWAL): fixture(t, "used-3.5.16.wal.gz"),
		"log/another-program/unrelated":     nil,
	})
	return DataDir{Dir: filepath.Join(root, "data"), WALDir: filepath.Join(root, "log/wal")}, root
}

func TestArchiveMovesSeparateWALDir(t *testing.T) {
	d, root := withSeparateWAL(t)
	before := tree(t, root)
	require.NoError(t, d.Archive(t.Context()))
	assert.Equal(t, map[string]string{
		"data/member-T/snap/db":               before["data/member/snap/db"],
		"log/wal-T/" + filepath.Base(someWAL): before["log/wal/"+filepath.Base(someWAL)],
		"log/another-program/unrelated":       "",
	}, treeWithoutTimestamps(t, root))
	assert.Equal(t, cluster.DataEmpty, kind(t, d))
}

func TestArchiveMovesAbsoluteWALDirIfDataDirIsRelative(t *testing.T) {
	d, root := withSeparateWAL(t)
	t.Chdir(root)
	d.Dir = "data"
	require.NoError(t, d.Archive(t.Context()))
	assert.NoDirExists(t, d.WALDir)
	assert.Equal(t, cluster.DataEmpty, kind(t, d))
}

// Archive renames the member directory, then WALDir. After a crash in between, the WAL still has the
// member ID.
func TestArchiveResumesAfterCrash(t *testing.T) {
	d, root := withSeparateWAL(t)
	require.NoError(t, os.Rename(filepath.Join(d.Dir, "member"), filepath.Join(d.Dir, "member-archived-20260102T150405Z")))
	info, err := d.Inspect(t.Context())
	require.NoError(t, err)
	assert.EqualExportedValues(t, voter, info)

	require.NoError(t, d.Archive(t.Context()))
	assert.Equal(t, cluster.DataEmpty, kind(t, d))
	assert.Len(t, treeWithoutTimestamps(t, root), 3)
}

func TestArchiveRefusesSymlinkedWALDirButFollowsSymlinkedDataDir(t *testing.T) {
	d, root := withSeparateWAL(t)
	real := filepath.Join(root, "real")
	require.NoError(t, os.Rename(d.WALDir, real))
	link(t, real, d.WALDir)
	before := tree(t, root)
	err := d.Archive(t.Context())
	require.ErrorContains(t, err, d.WALDir+": it is a symbolic link")
	assert.Equal(t, before, tree(t, root))

	require.NoError(t, os.Remove(d.WALDir))
	require.NoError(t, os.Rename(real, d.WALDir))
	link(t, d.Dir, filepath.Join(root, "by-link"))
	d.Dir = filepath.Join(root, "by-link")
	require.NoError(t, d.Archive(t.Context()))
	assert.Equal(t, cluster.DataEmpty, kind(t, d))
	assert.DirExists(t, filepath.Join(root, "data"))
}

func TestArchiveFailsIfDataDirIsFileOrContextIsCancelled(t *testing.T) {
	file := touch(t, filepath.Join(t.TempDir(), "file"))
	err := DataDir{Dir: file}.Archive(t.Context())
	require.ErrorContains(t, err, "archive data directory "+file)

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, DataDir{Dir: file}.Archive(ended), context.Canceled)
}
