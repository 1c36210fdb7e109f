package datadir

import (
	"bytes"
	"encoding/binary"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// cyclicFile returns a database whose root is a branch page that points to itself.
func cyclicFile(tb testing.TB) []byte {
	tb.Helper()
	file := boltFile(tb, boltPage{ID: 2, Flags: boltBranchPage, Count: 1}, "")
	binary.NativeEndian.PutUint64(file[2048+boltPageHead+8:], 2)
	return file
}

func TestCycleOfPagesIsAnError(t *testing.T) {
	_, err := appliedIndexIn(bytes.NewReader(cyclicFile(t)))
	require.ErrorIs(t, err, errTooLarge)
}

func TestReadIsRepeatedAfterConcurrentCommit(t *testing.T) {
	file, reads := fixture(t, "used-3.5.16.db.gz"), 0
	got, err := betweenCommits(bytes.NewReader(file), func(io.ReaderAt) (int, error) {
		copy(file, fixture(t, "refused-3.5.16.db.gz"))
		reads++
		return reads, nil
	})
	require.NoError(t, err)
	assert.Equal(t, 2, got)
}
