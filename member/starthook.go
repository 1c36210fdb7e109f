package member

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// foregroundHint names the usual reason why a start hook does not return.
const foregroundHint = "the Start hook must return while etcd runs: use cmd.Start instead of cmd.Run, " +
	"and do not wait for a script that keeps etcd in the foreground"

// CallStart calls the Start hook for a program that starts the server itself, for example
// after [Engine.Add]. As in a join, a server that was started successfully outlives ctx, and
// the call fails after StartTimeout. Without a Start hook it does nothing.
func (c Config) CallStart(ctx context.Context, spec StartSpec) error {
	if err := c.check(); err != nil || c.Start == nil {
		return err
	}
	return c.withDefaults().runStart(ctx, spec, hook.Start{})
}

func (c Config) runStart(ctx context.Context, spec StartSpec, call hook.Start) error {
	call.Limit = c.StartTimeout
	err := call.Run(ctx, func(ctx context.Context) error { return c.Start(ctx, spec) })
	if errors.Is(err, hook.ErrTimeout) {
		return reason.Advise(startStillRuns(c.StartTimeout), foregroundHint+"; if the hook is only slow, raise Config.StartTimeout")
	}
	return err
}

// callStart calls the Start hook for m and emits events while it blocks. At the time limit
// it cancels the hook of a learner only: the quorum may need the server of a voter.
func (r *run) callStart(ctx context.Context, s cluster.Snapshot, m cluster.Member, spec StartSpec) error {
	r.lastStart = spec
	return r.config.runStart(ctx, spec, hook.Start{
		Slow: func(elapsed time.Duration) {
			r.emit(r.waitEvent(m, fmt.Errorf("%w; %s", startStillRuns(elapsed), foregroundHint)))
		},
		MayCancel: func() bool { return m.Learner && r.stillLearner(ctx, s, m.ID) },
	})
}

func startStillRuns(elapsed time.Duration) error {
	return reason.Within(reason.ErrHook, fmt.Errorf("Config.Start has not returned after %s", elapsed))
}

// startInterrupted explains that the caller's context ended, with err, during the Start hook.
func startInterrupted(err error) error {
	return reason.Advise(fmt.Errorf("%w, while the Start hook was running", err), foregroundHint)
}
