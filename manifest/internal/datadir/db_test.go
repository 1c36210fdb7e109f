package datadir

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// boltFile returns a bbolt file with 1 KiB pages: two meta pages and a root page with the given
// header and first bucket.
func boltFile(tb testing.TB, root boltPage, bucket string) []byte {
	tb.Helper()
	var b bytes.Buffer
	for tx := range uint64(2) {
		put(tb, &b, boltPage{ID: tx, Flags: 4}, withChecksum(tb, boltMeta{
			Magic: boltMagic, Version: boltVersion, PageSize: 1024, Root: 2, HighWater: 3, TxID: tx,
		}))
		b.Write(make([]byte, 1024-b.Len()%1024))
	}
	put(tb, &b, root, boltLeaf{Pos: 16, KeySize: uint32(len(bucket))}, []byte(bucket))
	b.Write(make([]byte, 1024-b.Len()%1024))
	return b.Bytes()
}

func put(tb testing.TB, b *bytes.Buffer, values ...any) {
	tb.Helper()
	for _, v := range values {
		require.NoError(tb, binary.Write(b, binary.NativeEndian, v))
	}
}

func withChecksum(tb testing.TB, m boltMeta) boltMeta {
	tb.Helper()
	var b bytes.Buffer
	put(tb, &b, m)
	sum := fnv.New64a()
	sum.Write(b.Bytes()[:boltSummed])
	m.Checksum = sum.Sum64()
	return m
}

func TestHasBucketsIgnoresMetaBucket(t *testing.T) {
	leaf := func(count uint16) boltPage { return boltPage{ID: 2, Flags: boltLeafPage, Count: count} }
	for name, tc := range map[string]struct {
		root   boltPage
		bucket string
		want   bool
	}{
		"no bucket, as 3.4 leaves it":                     {leaf(0), "", false},
		"only the meta bucket, as 3.5 and later leave it": {leaf(1), "meta", false},
		"one bucket other than meta":                      {leaf(1), "key", true},
		"several buckets":                                 {leaf(10), "alarm", true},
		"root is a branch page":                           {boltPage{ID: 2, Flags: 1, Count: 2}, "", true},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := hasBuckets(bytes.NewReader(boltFile(t, tc.root, tc.bucket)))
			require.NoError(t, err)
			assert.Equal(t, tc.want, got)
		})
	}
}

func TestHasBucketsUsesOtherMetaPageIfOneIsTorn(t *testing.T) {
	for name, want := range map[string]bool{"used-3.5.16.db.gz": true, "refused-3.5.16.db.gz": false} {
		for _, torn := range []int{0, 4096} {
			b := fixture(t, name)
			binary.NativeEndian.PutUint64(b[torn+64:], 1<<40) // the transaction ID
			got, err := hasBuckets(bytes.NewReader(b))
			require.NoError(t, err)
			assert.Equal(t, want, got, "%s, torn at %d", name, torn)
		}
	}
}

func TestHasBucketsRejectsInvalidDatabase(t *testing.T) {
	good := boltFile(t, boltPage{ID: 2, Flags: boltLeafPage, Count: 1}, "meta")
	moved := boltFile(t, boltPage{ID: 7, Flags: boltLeafPage, Count: 1}, "meta")
	for name, tc := range map[string]struct {
		file []byte
		want string
	}{
		"file of one byte":        {good[:1], "truncated"},
		"no root page":            {good[:2048], "truncated"},
		"truncated bucket entry":  {good[:2048+20], "truncated"},
		"root page with wrong ID": {moved, "wrong ID"},
		"text":                    {bytes.Repeat([]byte("text"), 4096), "no valid bbolt header"},
		"zeros":                   {make([]byte, 1<<17), "no valid bbolt header"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := hasBuckets(bytes.NewReader(tc.file))
			assert.ErrorContains(t, err, tc.want)
		})
	}
}

// FuzzDatabase checks that reading terminates for any file content.
func FuzzDatabase(f *testing.F) {
	f.Add(boltFile(f, boltPage{ID: 2, Flags: boltLeafPage, Count: 1}, "meta"))
	f.Add(boltFile(f, boltPage{ID: 2, Flags: boltLeafPage, Count: 9}, "alarm"))
	f.Add(cyclicFile(f))
	f.Add(fixture(f, "used-3.5.16.db.gz"))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = recordsIn(bytes.NewReader(b))
		index, _ := appliedIndexIn(bytes.NewReader(b))
		if used, err := hasBuckets(bytes.NewReader(b)); err != nil {
			assert.Zero(t, index)
			assert.False(t, used)
		}
	})
}
