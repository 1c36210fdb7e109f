// Package wal reads the member and cluster ID from an etcd write-ahead log and finds v2 entries in
// it, without etcd's server packages.
//
// A log is a directory of segments named SEQ-INDEX.wal. From etcd 3.3 to 3.8-alpha, every segment
// starts with a running checksum and a metadata record with both IDs, even after older segments
// were purged. [Identify] reads only these two records; the server verifies the later entries.
package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Identity holds the IDs from the first segment of a log.
type Identity struct {
	ClusterID uint64
	MemberID  uint64
}

// Exist reports whether dir contains a log by etcd's rule: any file name that ends in .wal. This
// decides whether etcd restarts or starts as a new member. A missing directory counts as empty.
func Exist(dir string) (bool, error) {
	names, err := walNames(dir)
	return len(names) > 0, err
}

// Identify returns the IDs from the log in dir, which must exist (see [Exist]). An error names the
// file and the problem.
func Identify(dir string) (Identity, error) {
	names, err := walNames(dir)
	if err != nil {
		return Identity{}, err
	}
	first, ok := firstSegment(names)
	if !ok {
		return Identity{}, fmt.Errorf("%s: no file has the name of a segment", dir)
	}
	id, err := identifyFile(filepath.Join(dir, first))
	if err != nil {
		return Identity{}, fmt.Errorf("%s: %w", filepath.Join(dir, first), err)
	}
	return id, nil
}

func identifyFile(path string) (Identity, error) {
	f, err := os.Open(path)
	if err != nil {
		return Identity{}, err
	}
	defer f.Close() //nolint:errcheck // it was only read
	return readIdentity(f)
}

// walNames returns the sorted names of the .wal files in dir.
func walNames(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".wal") {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// firstSegment returns the oldest segment among the sorted names. The numbers in a name have a
// fixed width, so older segments sort first.
func firstSegment(names []string) (string, bool) {
	for _, name := range names {
		if isSegment(name) {
			return name, true
		}
	}
	return "", false
}

// isSegment reports whether etcd reads a file of this name as a segment; it
// ignores all others.
func isSegment(name string) bool {
	var seq, index uint64
	_, err := fmt.Sscanf(name, "%016x-%016x.wal", &seq, &index)
	return err == nil
}
