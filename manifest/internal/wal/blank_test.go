package wal

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLogIsBlankOnlyWhileItHasRecordsAndSizeOfWriteBlank(t *testing.T) {
	begun := func() *log {
		return new(log).add(crcType, nil).add(metadataType, metadata(testIdentity)).add(snapshotType, twoNumbers(0, 0))
	}
	for name, tc := range map[string]struct {
		content []byte
		size    int64
		blank   bool
	}{
		"as written":                {begun().Bytes(), blankSize, true},
		"while etcd opens it":       {begun().Bytes(), int64(begun().Len()), true},
		"created by etcd":           {begun().Bytes(), 64_000_000, false},
		"with a term":               {begun().add(stateType, twoNumbers(2, 0)).Bytes(), blankSize, false},
		"without a snapshot record": {new(log).add(crcType, nil).add(metadataType, metadata(testIdentity)).Bytes(), blankSize, false},
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, firstSegment), tc.content, 0o600))
		require.NoError(t, os.Truncate(filepath.Join(dir, firstSegment), tc.size))
		assert.Equal(t, tc.blank, IsBlank(dir, testIdentity), name)
	}
}

func TestWriteBlankStoresBothIDsAndReplacesNoLog(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, WriteBlank(dir, testIdentity))
	require.ErrorIs(t, WriteBlank(dir, Identity{ClusterID: 1, MemberID: 2}), os.ErrExist)
	id, err := Identify(dir)
	require.NoError(t, err)
	assert.Equal(t, testIdentity, id)
	assert.NoError(t, CheckComplete(t.Context(), dir, 0))
	assert.True(t, IsBlank(dir, id))

	require.NoError(t, os.WriteFile(filepath.Join(dir, "0000000000000001-0000000000000009.wal"), segment(0), 0o600))
	assert.False(t, IsBlank(dir, id))
}
