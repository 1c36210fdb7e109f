package member

import (
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// adviseOnDeadline extends the hint of err if the caller's deadline ended the wait for the
// joining member. A retry with the same deadline would add and remove the member forever.
func (r *run) adviseOnDeadline(ctx context.Context, err error) error {
	expired := errors.Is(ctx.Err(), context.DeadlineExceeded) && errors.Is(err, context.DeadlineExceeded)
	if !expired || r.entry.id == 0 || r.config.OnFailure == Keep || !oneOf(r.step, StepAdd, StepStart, StepCatchUp) {
		return err
	}
	if errors.Is(err, reason.ErrNoQuorum) || errors.Is(err, reason.ErrQuorumAtRisk) {
		return err // the other voters are the cause
	}
	var hint string
	switch r.verb {
	case VerbJoin:
		hint = "give Join more time, set Keep, or use Step"
	case VerbReplace:
		hint = "give Replace more time, or set Keep"
	default:
		return err
	}
	if specific := reason.Hint(err); specific != reason.Hint(context.DeadlineExceeded) {
		hint = specific + "; if the server is only slow, " + hint
	}
	return reason.Advise(err, hint)
}
