package hostfile

import (
	"context"
	"sync/atomic"
)

// WithStopReport returns a context for one call of the stop hook. stoppedNothing reports whether that hook
// has called [ReportNothingStopped].
func WithStopReport(ctx context.Context) (_ context.Context, stoppedNothing func() bool) {
	reported := new(atomic.Bool) // a hook can outlast its call
	return With(ctx, func(c *StopCall) { c.nothingStopped = reported }), reported.Load
}

// ReportNothingStopped records that a ready-made stop hook has found no file, or the file of another member.
// It does nothing unless ctx comes from [WithStopReport].
func ReportNothingStopped(ctx context.Context) {
	if reported := Of[StopCall](ctx).nothingStopped; reported != nil {
		reported.Store(true)
	}
}

// WithEndReport returns a context for one call of the stop hook. ended reports whether that hook has called [ReportEnded].
func WithEndReport(ctx context.Context) (_ context.Context, ended func() bool) {
	reported := new(atomic.Bool)
	return With(ctx, func(c *StopCall) { c.ended = reported }), reported.Load
}

// ReportEnded records that the supervisor has confirmed the end of etcd's process.
// It does nothing unless ctx comes from [WithEndReport].
func ReportEnded(ctx context.Context) {
	if reported := Of[StopCall](ctx).ended; reported != nil {
		reported.Store(true)
	}
}
