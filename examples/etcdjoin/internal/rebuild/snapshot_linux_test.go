package rebuild

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest"
)

func TestSnapshotWithChangedByteIsRefused(t *testing.T) {
	content := strings.Repeat("a", 4096)
	sum := sha256.Sum256([]byte(content))
	checksum, saved, err := checksumOf(writeFile(t, t.TempDir(), "intact", content+string(sum[:])))
	require.NoError(t, err)
	assert.True(t, saved)
	assert.Equal(t, hex.EncodeToString(sum[:]), checksum, "the value in records of earlier versions")
	_, _, err = checksumOf(writeFile(t, t.TempDir(), "changed", "b"+content[1:]+string(sum[:])))
	require.ErrorContains(t, err, "wrong checksum")
}

func TestOwnDatabaseIsIdentifiedByPlaceAndCopyByContent(t *testing.T) {
	l, links := layout{manifest.DataDir{Dir: t.TempDir()}}, t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Dir(l.database()), 0o700))
	require.NoError(t, os.WriteFile(l.database(), nil, 0o600))
	require.NoError(t, os.Symlink(l.database(), links+"/symbolic"))
	require.NoError(t, os.Link(l.database(), links+"/hard"))
	for path, isCopy := range map[string]bool{l.database(): false, links + "/symbolic": false, links + "/hard": true} {
		r := &rebuild{dataHost: &dataHost{paths: l}, snapshot: path}
		require.NoError(t, os.Truncate(path, 4096))
		checksum, _, err := r.identifySnapshot()
		require.NoError(t, err)
		r.record.Checksum = checksum
		assert.False(t, r.snapshotHasChanged(), path)
		for _, size := range []int64{8192, 100} {
			require.NoError(t, os.Truncate(path, size))
			assert.Equal(t, isCopy, r.snapshotHasChanged(), path)
		}
	}
}

func TestSnapshotInWorkDirIsRefused(t *testing.T) {
	l, _ := restoredLayout(t, "")
	r := &rebuild{dataHost: &dataHost{paths: l}, snapshot: l.member().staged() + "/age"}
	_, err := r.readSnapshot(hostfile.Database{})
	require.ErrorContains(t, err, "that the rebuild deletes")
	assert.False(t, l.inWorkDir(l.Dir+"/member/age"))
}

func TestCopyIsRefusedIfLockedOrIfUsedPageIsMissing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	require.NoError(t, err)
	require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte("key"))
		return err
	}))
	tx, err := db.Begin(false)
	require.NoError(t, err)
	used := tx.Size()
	require.NoError(t, tx.Rollback())
	require.ErrorContains(t, checkCopy(path), "a running process uses")
	require.NoError(t, db.Close())

	require.NoError(t, os.Truncate(path, used))
	require.NoError(t, checkCopy(path))
	require.NoError(t, os.Truncate(path, used-512))
	require.ErrorContains(t, checkCopy(path), "truncated")
	require.NoError(t, os.Truncate(path, 2*int64(os.Getpagesize())))
	require.NoError(t, os.Truncate(path, used)) // as after an interrupted copy into a preallocated file
	require.ErrorContains(t, checkCopy(path), "damaged")
}
