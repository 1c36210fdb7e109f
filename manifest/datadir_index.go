package manifest

import (
	"context"
	"encoding/binary"
	"io"
	"os"

	"github.com/etcdjoin/etcdjoin/member"
)

var _ member.IndexedDataDir = DataDir{}

// AppliedIndex returns the raft index that the database has applied, or 0 if the database cannot
// be read. After a crash, the last 100 ms of writes can be missing from it.
func (d DataDir) AppliedIndex(ctx context.Context) (uint64, error) {
	f, err := os.Open(d.database())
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
