// Package wal reads the member and cluster ID from an etcd write-ahead log and summarises its
// entries, without etcd's server packages.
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
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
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
	return readSegments(dir, func(paths []string) (id Identity, err error) {
		err = fmt.Errorf("%s: no file has the name of a segment", dir)
		for _, path := range paths {
			if id, err = identifyFile(path); err != nil {
				err = fmt.Errorf("%s: %w", path, err)
			}
			if !errors.Is(err, errEmpty) { // etcd starts although an old segment is empty
				break
			}
		}
		return id, err
	})
}

// readSegments calls read with the paths of the segments in dir, oldest first. A running server can
// purge a listed segment, so the call is repeated if a file is missing and the list has changed.
func readSegments[T any](dir string, read func(paths []string) (T, error)) (result T, err error) {
	var previous []string
	for {
		paths, listErr := segments(dir)
		if listErr != nil {
			return result, listErr
		}
		if err != nil && slices.Equal(paths, previous) {
			return result, err
		}
		if result, err = read(paths); !errors.Is(err, fs.ErrNotExist) {
			return result, err
		}
		previous = paths
	}
}

func identifyFile(path string) (Identity, error) {
	f, err := atomicfile.Open(path)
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

// segments returns the paths of the segments in dir. The numbers in a name have a fixed width, so
// older segments sort first.
func segments(dir string) (paths []string, err error) {
	names, err := walNames(dir)
	for _, name := range names {
		if _, isSegment := firstIndexOf(name); isSegment {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths, err
}

// firstIndexOf returns the raft index in the name of a segment. etcd ignores files with other names.
func firstIndexOf(name string) (index uint64, isSegment bool) {
	var seq uint64
	_, err := fmt.Sscanf(name, "%016x-%016x.wal", &seq, &index)
	return index, err == nil
}
