package wal

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A logShape describes a log whose entries begin at index 1.
type logShape struct {
	segments, entriesEach, entrySize int
	snapshot                         int // the index of a raft snapshot; 0 if there is none
}

// write writes the log, and returns the paths of its segments.
func (s logShape) write(tb testing.TB) (paths []string) {
	dir, l, value := tb.TempDir(), &log{}, strings.Repeat("v", s.entrySize)
	for seq := range s.segments {
		first := seq*s.entriesEach + 1
		l.Reset()
		l.add(crcType, nil).add(metadataType, metadata(testIdentity))
		for index := first; index < first+s.entriesEach; index++ {
			l.add(entryType, []byte(message(0, 1, index, value)))
			if index == s.snapshot {
				l.add(snapshotType, []byte(message(index, 1)))
			}
		}
		if seq == 0 {
			first = 0
		}
		paths = append(paths, filepath.Join(dir, fmt.Sprintf("%016x-%016x.wal", seq, first)))
		require.NoError(tb, os.WriteFile(paths[seq], l.Bytes(), 0o600))
	}
	return paths
}

func loseBlock(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	clear(data[4096:8192])
	return os.WriteFile(path, data, 0o600)
}

func TestCheckCompleteRefusesOnlyLogThatLacksNeededRecords(t *testing.T) {
	const applied = 29 // the entry 30 is being written
	empty := func(path string) error { return os.Truncate(path, 0) }
	shorten := func(path string) error { return os.Truncate(path, 9_900) }
	for name, c := range map[string]struct {
		harm              func(path string) error
		segment, snapshot int
		want              string
	}{
		"a half-written last record":        {shorten, 2, 0, ""},
		"a purged file":                     {os.Remove, 0, 11, ""},
		"an empty file before the snapshot": {empty, 0, 11, ""},
		"no oldest file":                    {os.Remove, 0, 0, "lacks the file with the entries before index 11"},
		"no file with the snapshot":         {os.Remove, 0, 5, "lacks the file with the entries before index 11"},
		"an empty oldest file":              {empty, 0, 0, "lacks the file with the entries before index 11"},
		"no middle file":                    {os.Remove, 1, 25, "the records before .*2-0+15.wal are missing"},
		"no newest file":                    {os.Remove, 2, 0, "end at index 20, but the database has applied 29"},
		"a lost block before the snapshot":  {loseBlock, 0, 25, "0-0+.wal is damaged after index 3"},
		"a shortened older file":            {shorten, 1, 0, "1-0+b.wal is damaged after index 19"},
		"a lost block in the newest file":   {loseBlock, 2, 0, "end at index 23, but the database has applied 29"},
	} {
		paths := logShape{segments: 3, entriesEach: 10, entrySize: 1000, snapshot: c.snapshot}.write(t)
		dir := filepath.Dir(paths[0])
		require.NoError(t, CheckComplete(t.Context(), dir, applied), name)
		require.NoError(t, c.harm(paths[c.segment]), name)

		if err := CheckComplete(t.Context(), dir, applied); c.want == "" {
			assert.NoError(t, err, name)
		} else {
			require.ErrorIs(t, err, ErrIncomplete, name)
			assert.Regexp(t, c.want, err.Error(), name)
		}
	}
}

// A follower has received a snapshot, and no entry since.
func TestCheckCompleteAcceptsLogThatEndsWithSnapshot(t *testing.T) {
	dir, l := t.TempDir(), (&log{}).add(crcType, nil).add(metadataType, metadata(testIdentity))
	write(t, dir, oldest, append(l.add(snapshotType, []byte(message(500, 2))).Bytes(), bytes.Repeat([]byte{0}, 64)...))
	assert.NoError(t, CheckComplete(t.Context(), dir, 500))
}

// With a large --max-request-bytes, etcd writes such an entry, and starts from it.
func TestCheckCompleteAcceptsEntryAboveSizeOfSegmentUnlessItIsCut(t *testing.T) {
	path := logShape{segments: 1, entriesEach: 1, entrySize: 65 << 20}.write(t)[0]
	require.NoError(t, CheckComplete(t.Context(), filepath.Dir(path), 1))
	require.NoError(t, os.Truncate(path, 64<<20))
	assert.ErrorIs(t, CheckComplete(t.Context(), filepath.Dir(path), 1), ErrIncomplete)
}

func TestCheckCompleteTakesUnreadableFileForNoDamage(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Symlink("nowhere", filepath.Join(dir, oldest)))
	err := CheckComplete(t.Context(), dir, 1)
	require.ErrorIs(t, err, fs.ErrNotExist)
	assert.NotErrorIs(t, err, ErrIncomplete)
}

func BenchmarkCheckCompleteOfOneGiB(b *testing.B) {
	const segments, segmentSize, framing = 16, 64 << 20, 32
	for _, size := range []int{256, 4 << 10, 1 << 20} {
		b.Run(fmt.Sprint(size, " bytes per entry"), func(b *testing.B) {
			shape := logShape{segments: segments, entriesEach: segmentSize / size, entrySize: size - framing}
			dir := filepath.Dir(shape.write(b)[0])
			for b.Loop() {
				require.NoError(b, CheckComplete(b.Context(), dir, uint64(segments*shape.entriesEach)))
			}
		})
	}
}
