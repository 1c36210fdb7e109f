package pace

import (
	"context"
	"time"
)

type readAgainKey struct{}

// ReadAgain returns a context in which a read of the cluster is repeated once if an election may have failed it.
// It suits calls that have no loop of their own. An operation instead waits, and then begins a new pass.
func ReadAgain(ctx context.Context) context.Context {
	return context.WithValue(ctx, readAgainKey{}, true)
}

// ReadsAgain reports whether ctx comes from [ReadAgain].
func ReadsAgain(ctx context.Context) bool { return ctx.Value(readAgainKey{}) != nil }

// BeforeDeadline returns a context that ends when a tenth of the time that ctx has left remains.
// It has no deadline if ctx has none.
func BeforeDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, limited := ctx.Deadline()
	if !limited {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-time.Until(deadline)/10))
}
