package wal

import (
	"bufio"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// maxMembersRead limits the bytes that NonMembers reads from a file, because it can run in every pass.
const maxMembersRead = 8 << 20

// NonMembers returns the ids that are missing from both the newest raft snapshot and the log after it.
// It returns nil if there is no snapshot, or if these files are unreadable or too large.
func NonMembers(walDir, snapDir string, ids []uint64) []uint64 {
	snapshot := parseSnapshot(newestSnapshot(snapDir))
	ids = slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return slices.Contains(snapshot.members, id) })
	if len(snapshot.members) == 0 || len(ids) == 0 {
		return nil
	}
	log, complete := summarizeAfter(walDir, snapshot.index)
	if !complete {
		return nil
	}
	return slices.DeleteFunc(ids, func(id uint64) bool {
		_, changed := log.Members[id]
		return changed
	})
}

// raftSnapshot holds the metadata of a file TERM-INDEX.snap.
type raftSnapshot struct {
	index   uint64
	members []uint64 // voters and learners
}

// newestSnapshot returns the content of the newest raft snapshot in dir; nil if it is missing, unreadable or too large.
func newestSnapshot(dir string) []byte {
	entries, _ := os.ReadDir(dir)
	for _, entry := range slices.Backward(entries) {
		if !strings.HasSuffix(entry.Name(), ".snap") {
			continue
		}
		info, _ := entry.Info()
		if info == nil || !info.Mode().IsRegular() || info.Size() > maxMembersRead {
			return nil
		}
		content, _ := os.ReadFile(filepath.Join(dir, entry.Name()))
		return content
	}
	return nil
}

// parseSnapshot returns the metadata of a snapshot file; zero if its checksum is wrong.
func parseSnapshot(content []byte) (snapshot raftSnapshot) {
	sum, file := firstFields(content) // snappb.Snapshot
	if uint64(crc32.Checksum(file[2], castagnoli)) != sum[1] {
		return snapshot
	}
	_, parts := firstFields(file[2])       // raftpb.Snapshot
	numbers, meta := firstFields(parts[2]) // raftpb.SnapshotMetadata
	snapshot.index = numbers[2]
	const voters, learners = 1, 2 // fields of raftpb.ConfState
	_ = eachField(meta[1], func(field protowire.Number, id uint64, _ []byte) {
		if id != 0 && (field == voters || field == learners) {
			snapshot.members = append(snapshot.members, id)
		}
	})
	return snapshot
}

// summarizeAfter summarises the newest segment. complete is true if it has read every entry after index.
func summarizeAfter(dir string, index uint64) (_ Summary, complete bool) {
	paths, _ := segments(dir)
	if len(paths) == 0 {
		return Summary{}, false
	}
	path := paths[len(paths)-1]
	if first, _ := firstIndexOf(filepath.Base(path)); first > index+1 {
		return Summary{}, false
	}
	f, err := atomicfile.Open(path)
	if err != nil {
		return Summary{}, false
	}
	defer f.Close() //nolint:errcheck // it was only read

	scan, limited := newSummaryScan(), &io.LimitedReader{R: f, N: maxMembersRead}
	var lastSnapshot uint64 // a later snapshot from the leader replaces entries
	ended := scanSegment(bufio.NewReader(limited), func(rec record) {
		scan.record(rec)
		if rec.kind == snapshotType {
			numbers, _ := firstFields(rec.data)
			lastSnapshot = max(lastSnapshot, numbers[1])
		}
	})
	intact := ended && limited.N > 0 && !scan.Damaged
	return scan.Summary, intact && lastSnapshot <= index
}
