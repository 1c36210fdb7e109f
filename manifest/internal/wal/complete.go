package wal

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
)

// ErrIncomplete marks a log that lacks a file or a block.
var ErrIncomplete = errors.New("the write-ahead log is incomplete")

// CheckComplete reads the whole log in dir, to which a server may be writing. It returns ErrIncomplete if that server
// could not start from it again, and another error if the log is unreadable.
//
// applied is the index in the server's database, and must have been read before the call. The last record can be
// half-written, so only that index shows whether the newest segment ends too early.
func CheckComplete(ctx context.Context, dir string, applied uint64) error {
	_, err := readSegments(dir, func(paths []string) (struct{}, error) {
		var c chain
		for i, path := range paths {
			if err := c.follow(ctx, path, i == len(paths)-1); err != nil {
				return struct{}{}, err
			}
		}
		return struct{}{}, c.checkRange(dir, applied)
	})
	return err
}

// A chain is the part of a log whose records follow each other without a gap.
type chain struct {
	records  int
	sum      uint32 // the running checksum
	broken   bool   // a record has a wrong checksum; the later ones are ignored
	first    uint64 // the index in the name of the oldest segment that has records
	snapshot uint64 // the index of the newest raft snapshot
	last     uint64 // the highest index
}

// follow adds the records of a segment. At its start, etcd verifies all segments, even those before its snapshot.
func (c *chain) follow(ctx context.Context, path string, isNewest bool) error {
	before := c.records
	if before == 0 { // etcd starts although the oldest segment is empty
		c.first, _ = firstIndexOf(filepath.Base(path))
	}
	complete, err := scanFiles(ctx, []string{path}, c.add)
	switch {
	case err != nil:
		return err
	case c.broken && c.records == before:
		return fmt.Errorf("%w: the records before %s are missing", ErrIncomplete, path)
	case (c.broken || !complete) && !isNewest:
		return fmt.Errorf("%w: %s is damaged after index %d", ErrIncomplete, path, c.last)
	}
	return nil
}

func (c *chain) add(rec record) {
	continuesPurged := rec.kind == crcType && c.records == 0
	c.broken = c.broken || !continuesPurged && crc32.Update(c.sum, castagnoli, rec.data) != rec.crc
	if c.broken {
		return
	}
	c.records++
	c.sum = rec.crc
	switch numbers, _ := firstFields(rec.data); rec.kind {
	case snapshotType:
		c.snapshot = max(c.snapshot, numbers[1])
		c.last = max(c.last, numbers[1])
	case entryType:
		c.last = max(c.last, numbers[3])
	}
}

// checkRange returns an error unless the chain has all entries from its snapshot to the index applied.
func (c *chain) checkRange(dir string, applied uint64) error {
	switch {
	case c.last < applied:
		return fmt.Errorf("%w: its readable entries in %s end at index %d, but the database has applied %d", ErrIncomplete, dir, c.last, applied)
	case c.first > c.snapshot:
		return fmt.Errorf("%w: %s lacks the file with the entries before index %d", ErrIncomplete, dir, c.first)
	}
	return nil
}
