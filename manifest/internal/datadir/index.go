package datadir

import (
	"context"
	"encoding/binary"
	"io"
	"os"
)

// AppliedIndex returns the raft index that the database has applied.
func (d Dir) AppliedIndex(ctx context.Context) (uint64, error) {
	f, err := os.Open(d.Database())
	if err != nil {
		return 0, ctx.Err()
	}
	defer f.Close() //nolint:errcheck // it was only read
	return appliedIndexIn(f), ctx.Err()
}

func appliedIndexIn(r io.ReaderAt) uint64 {
	meta, err := smallBucket(r, "meta")
	if index := meta["consistent_index"]; err == nil && len(index) == 8 {
		return binary.BigEndian.Uint64(index)
	}
	return 0
}
