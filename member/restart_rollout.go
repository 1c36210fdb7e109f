package member

import (
	"context"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// followRollout counts the restarts of the other voters as progress of the wait for this host's turn. Otherwise the
// last hosts of a healthy rollout would fail after StallTimeout.
func (op *operation) followRollout(ctx context.Context, c decide.Case) {
	if c.ReadErr != nil || c.Snapshot.NoQuorum { // the fault may be this host's, so it is no evidence about a voter
		return
	}
	c.ProcessStarts = op.ask.ProcessStarts(ctx, c.Snapshot)
	if ctx.Err() == nil && op.rollout.Record(c) {
		op.wait.recordProgress()
	}
}
