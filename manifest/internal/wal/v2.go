package wal

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// V2Entries says which entries in the v2 format a server replays when it starts.
type V2Entries struct {
	Publish  bool // member attributes or the cluster version
	Requests bool // any other request
}

// FindV2 scans the log in dir for v2 entries after the last committed snapshot. A segment
// is read up to its first incomplete record, which a crash can leave behind.
func FindV2(ctx context.Context, dir string) (V2Entries, error) {
	names, err := walNames(dir)
	if err != nil {
		return V2Entries{}, err
	}
	var scan v2Scan
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return !isSegment(name) }) {
		if err := ctx.Err(); err != nil {
			return V2Entries{}, err
		}
		f, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			return V2Entries{}, err
		}
		scan.segment(bufio.NewReader(f))
		_ = f.Close() // it was only read
	}
	return scan.result(), nil
}

// v2Scan holds raft indexes from the records read so far.
type v2Scan struct {
	commit                       uint64
	snapshots, publish, requests []uint64
}

func (s *v2Scan) segment(r io.Reader) {
	const maxFrame = 64 << 20 // the size of a segment
	var header [8]byte
	var frame bytes.Buffer
	for {
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return
		}
		size, padding := frameSize(binary.LittleEndian.Uint64(header[:]))
		if size == 0 || size > maxFrame {
			return
		}
		frame.Reset()
		if _, err := io.CopyN(&frame, r, int64(size+padding)); err != nil {
			return
		}
		rec, err := parseRecord(frame.Bytes()[:size])
		if err != nil {
			return
		}
		s.record(rec)
	}
}

func (s *v2Scan) record(rec record) {
	const entry, hardState, snapshot = 2, 3, 5
	switch numbers, data := firstFields(rec.data); rec.kind {
	case hardState:
		s.commit = numbers[3]
	case snapshot:
		s.snapshots = append(s.snapshots, numbers[1])
	case entry:
		index, normal := numbers[3], numbers[1] == 0
		// A raft entry overwrites all earlier entries with the same or a higher index.
		s.publish, s.requests = indexesBelow(s.publish, index), indexesBelow(s.requests, index)
		if normal {
			s.request(index, data[4])
		}
	}
}

// request records a v2 request. Its fields 2 and 3 are the method and the path. In a v3
// request, field 2 can only be a nested v2 request.
func (s *v2Scan) request(index uint64, request []byte) {
	switch _, data := firstFields(request); {
	case len(data[2]) == 0:
	case string(data[2]) == "PUT" && strings.HasPrefix(string(data[3]), "/0/"):
		s.publish = append(s.publish, index)
	default:
		s.requests = append(s.requests, index)
	}
}

func (s *v2Scan) result() V2Entries {
	var start uint64
	for _, index := range s.snapshots {
		if index <= s.commit {
			start = max(start, index)
		}
	}
	replayed := func(index uint64) bool { return index > start }
	return V2Entries{Publish: slices.ContainsFunc(s.publish, replayed), Requests: slices.ContainsFunc(s.requests, replayed)}
}

func indexesBelow(sorted []uint64, limit uint64) []uint64 {
	n, _ := slices.BinarySearch(sorted, limit)
	return sorted[:n]
}

// firstFields returns fields 1 to 4 of a protobuf message, as far as it is well-formed.
func firstFields(message []byte) (numbers [5]uint64, data [5][]byte) {
	_ = eachField(message, func(field protowire.Number, v uint64, b []byte) {
		if int(field) < len(numbers) {
			numbers[field], data[field] = v, b
		}
	})
	return numbers, data
}
