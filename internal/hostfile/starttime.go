package hostfile

import (
	"context"
	"time"
)

type startTimeKey struct{}

// WithStartTime returns the context for an Exited hook, with the time at which the operation started the server.
func WithStartTime(ctx context.Context, at time.Time) context.Context {
	return context.WithValue(ctx, startTimeKey{}, at)
}

// StartTime returns the time of [WithStartTime]; zero if it is unknown.
func StartTime(ctx context.Context) time.Time {
	at, _ := ctx.Value(startTimeKey{}).(time.Time)
	return at
}
