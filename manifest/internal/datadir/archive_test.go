package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFreeNameAppendsNumberIfPathExists(t *testing.T) {
	name := filepath.Join(t.TempDir(), "x")
	for _, want := range []string{name, name + "-2", name + "-3"} {
		got, err := freeName(name)
		require.NoError(t, err)
		assert.Equal(t, want, got)
		require.NoError(t, os.Symlink("nowhere", got)) // a dangling link also occupies the name
	}
}

func TestWALDirInsideMemberDirectoryIsArchivedWithIt(t *testing.T) {
	for walDir, want := range map[string]int{
		"":                      1,
		"/etcd/member/wal":      1,
		"/etcd/member/../wal":   2,
		"/etcd/member-wal":      2,
		"/etcd/member/..data/x": 1,
		"/ssd":                  2,
	} {
		assert.Len(t, Dir{Dir: "/etcd", WALDir: walDir}.parts(), want, walDir)
	}
}

func TestWithinComparesWholePathElements(t *testing.T) {
	assert.True(t, within("/a/b", "/a"))
	assert.True(t, within("/a/..b", "/a"))
	assert.False(t, within("/ab", "/a"))
	assert.False(t, within("/", "/a"))
}

// Only the log identifies the member, so it must survive a crash between the two renames.
func TestSeparateWALDirIsArchivedLast(t *testing.T) {
	assert.Equal(t, []string{"/etcd/member", "/ssd"}, Dir{Dir: "/etcd", WALDir: "/ssd"}.parts())
}

// Even root cannot rename a path that ends with a dot. That path stands for a read-only disk or a missing permission.
func TestRenameToArchiveReturnsErrorIfRenameFails(t *testing.T) {
	assert.Error(t, renameToArchive(t.TempDir()+"/.", "stamp"))
}

// The suffix of the archive makes the name longer than the 255 bytes that file systems allow.
func TestArchiveFailsIfWALDirCannotBeRenamed(t *testing.T) {
	d := Dir{Dir: t.TempDir(), WALDir: filepath.Join(t.TempDir(), strings.Repeat("w", 250))}
	require.NoError(t, os.Mkdir(d.WALDir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(d.WALDir, "0000000000000000-0000000000000000.wal"), fixture(t, "used-3.5.16.wal.gz"), 0o600))
	require.Error(t, d.Archive(t.Context()))
	assert.DirExists(t, d.WALDir)
}
