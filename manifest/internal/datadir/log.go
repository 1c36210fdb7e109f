package datadir

import (
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/manifest/internal/wal"
)

// CheckLog returns an error if the log of a running server lacks a file or a block. etcd reads its log only at
// its start, so such a server still serves. A log that this program cannot read passes.
func (d Dir) CheckLog(ctx context.Context) error {
	if found, _ := wal.Exist(d.walDir()); d.Dir == "" || !found { // Inspect reports a missing log
		return nil
	}
	applied, _ := readDatabase(d.Database(), appliedIndexIn) // without that index, only the end of the log stays unchecked
	if err := wal.CheckComplete(ctx, d.walDir(), applied); errors.Is(err, wal.ErrIncomplete) {
		return err
	}
	return ctx.Err()
}
