package datadir

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDescribeReadsVersionAndMembersOfUsedDatabase(t *testing.T) {
	db, err := describe(bytes.NewReader(fixture(t, "used-3.5.16.db.gz")))
	require.NoError(t, err)
	assert.Equal(t, "3.5.0", db.Version.String())
	require.NotEmpty(t, db.Members)
	assert.NotEmpty(t, db.Members[0].PeerURLs)
}

func TestDescribeRefusesDatabaseOfRefusedStart(t *testing.T) {
	_, err := describe(bytes.NewReader(fixture(t, "refused-3.5.16.db.gz")))
	require.ErrorContains(t, err, `lacks the bucket "key"`)
}

func FuzzDescribe(f *testing.F) {
	f.Add(cyclicFile(f))
	f.Add(fixture(f, "used-3.5.16.db.gz"))
	f.Fuzz(func(t *testing.T, file []byte) {
		if db, err := describe(bytes.NewReader(file)); err == nil {
			assert.Positive(t, db.Revision)
		}
	})
}
