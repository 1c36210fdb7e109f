package wal

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const oldest, newest = "0000000000000000-0000000000000000.wal", "0000000000000001-0000000000000006.wal"

// foundedLog returns the log of a new cluster with one member, followed by a request.
func foundedLog(request string) []byte {
	l := (&log{}).add(crcType, nil).add(metadataType, metadata(testIdentity))
	l.add(entryType, []byte(message(1, 1, 1, message(0, 0, 7, `{"peerURLs":["http://a:2380"]}`))))
	return l.add(entryType, []byte(message(0, 1, 2, request))).add(stateType, []byte(message(1, 7, 2))).Bytes()
}

func summaryOf(t *testing.T, segment []byte) Summary {
	t.Helper()
	dir := t.TempDir()
	write(t, dir, oldest, segment)
	got, err := Summarize(t.Context(), dir)
	require.NoError(t, err)
	return got
}

func TestSummarizeCountsOnlyRequestsThatStoreClientData(t *testing.T) {
	for request, writes := range map[string]bool{
		"":                                       false,
		message(1, "PUT", "/0/version", "3.4.0"): false,
		message(1, "QGET", "", ""):               false,
		message(1, "PUT", "/1/key", "value"):     true,
		message(1, nil, nil, "put"):              true,
		"\xff":                                   true,
	} {
		want := Summary{Members: map[uint64][]string{7: {"http://a:2380"}}, Commit: 2, FromStart: true, Writes: writes}
		assert.Equal(t, want, summaryOf(t, foundedLog(request)), "%q", request)
	}
}

func TestSummarizeReportsTruncatedOrChangedRecord(t *testing.T) {
	whole := foundedLog("")
	assert.True(t, summaryOf(t, whole[:len(whole)-9]).Damaged)
	assert.True(t, summaryOf(t, bytes.Replace(whole, []byte("2380"), []byte("2381"), 1)).Damaged)
	assert.False(t, summaryOf(t, segment(0xdeadbeef)).Damaged, "older segments were purged")
}

func TestIdentifySkipsEmptyOldestSegment(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, oldest, nil)
	write(t, dir, newest, segment(1))
	got, err := Identify(dir)
	require.NoError(t, err)
	assert.Equal(t, testIdentity, got)
}

func TestSegmentsAreListedAgainAfterPurge(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, oldest, segment(0))
	write(t, dir, newest, segment(1))
	got, err := readSegments(dir, func(paths []string) (Identity, error) {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, oldest)))
		return identifyFile(paths[0])
	})
	require.NoError(t, err)
	assert.Equal(t, testIdentity, got)

	require.NoError(t, os.Symlink("nowhere", filepath.Join(dir, oldest)))
	_, err = Identify(dir)
	require.ErrorIs(t, err, fs.ErrNotExist, "a dangling link stays listed")
}

func FuzzSummary(f *testing.F) {
	f.Add(foundedLog(message(1, nil, nil, "put")))
	f.Fuzz(func(t *testing.T, data []byte) {
		scan := newSummaryScan()
		scanSegment(bytes.NewReader(data), scan.record)
		scan.entry(0, 2, data)
		scan.entry(1, 3, data)
		require.LessOrEqual(t, len(scan.Members), 1+len(data)/8)
	})
}
