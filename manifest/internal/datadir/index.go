package datadir

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/wal"
)

// AppliedIndex returns the raft index that the database has applied. Without that index it returns
// the log's commit index, so that a member with a corrupt database can still rejoin.
func (d Dir) AppliedIndex(ctx context.Context) (uint64, error) {
	index, dbErr := readDatabase(d.Database(), appliedIndexIn)
	if index > 0 || d.inspect().Kind == cluster.DataEmpty {
		return index, ctx.Err()
	}
	log, err := wal.Summarize(ctx, d.walDir())
	noIndexYet := dbErr == nil || errors.Is(dbErr, fs.ErrNotExist)
	switch {
	case ctx.Err() != nil:
		return 0, ctx.Err()
	case dbErr == nil && err == nil && !log.Writes: // etcd 3.4 stores the index with the first write
		return 0, nil
	case err == nil && !log.Damaged && (log.Commit > 0 || noIndexYet):
		return log.Commit, nil
	case dbErr != nil:
		return 0, reason.Damaged(dbErr.Error())
	case err != nil:
		return 0, reason.Damaged(err.Error())
	}
	return 0, reason.Wrapf(reason.ErrDataDamaged, "the log in %s has a damaged record", d.walDir())
}

// appliedIndexIn returns the index in a database; 0 if it has none.
func appliedIndexIn(r io.ReaderAt) (uint64, error) {
	meta, err := smallBucket(r, "meta")
	index, found := meta["consistent_index"]
	if err != nil || !found {
		return 0, err
	}
	if len(index) != 8 {
		return 0, errors.New("its consistent_index is malformed")
	}
	return binary.BigEndian.Uint64(index), nil
}
