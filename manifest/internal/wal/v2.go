package wal

import (
	"context"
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
	return readSegments(dir, func(paths []string) (V2Entries, error) {
		var scan v2Scan
		_, err := scanFiles(ctx, paths, scan.record)
		return scan.result(), err
	})
}

// v2Scan holds raft indexes from the records read so far.
type v2Scan struct {
	commit                       uint64
	snapshots, publish, requests []uint64
}

func (s *v2Scan) record(rec record) {
	switch numbers, data := firstFields(rec.data); rec.kind {
	case stateType:
		s.commit = numbers[3]
	case snapshotType:
		s.snapshots = append(s.snapshots, numbers[1])
	case entryType:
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
