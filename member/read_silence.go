package member

import (
	"cmp"
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// This file applies the rule of ask.Cluster.Persist to a pass: a check without a response has not passed.

// readAndDecide reads the cluster and decides. A change waits if the deadline has ended one of its checks.
func (op *operation) readAndDecide(ctx context.Context, fresh bool) (*decision, error) {
	op.ask.BeginPass()
	d, err := op.decideAndConfirm(ctx, fresh)
	if err == nil {
		d.act = decide.AwaitResponses(d.act, op.ask.Unfinished())
	}
	delayed := op.ask.Delayed()
	timedOut := errors.Is(cmp.Or(err, ctx.Err()), context.DeadlineExceeded)
	if delayed != nil && timedOut && (op.goal.Stepping() || !op.wait.active()) {
		switch {
		case err != nil:
			op.wait.because(d.act.Member, delayed.WithHint(), forCluster) // for the error, and for the next Step
		case d.act.Do == DoWait && len(op.ask.ClosedPorts()) > 0:
			// A closed port has used the time, so the other reason may only result from an interrupted request.
			d.act = decide.WaitFor(d.act.Member, delayed.WithHint())
		}
	}
	if err == nil && (d.act.Writes() || d.act.Do == DoDone) {
		for _, port := range op.ask.ClosedPorts() {
			op.report.warn(decide.ClosedPortWarning(port))
		}
	}
	return d, err
}

// withMissedStatus adds the late status of the working voters before the removal of a voter, because any status can forbid it.
func (r *reader) withMissedStatus(ctx context.Context, c decide.Case, act decide.Act) decide.Case {
	old, _ := c.Snapshot.ByID(act.Removal().ID)
	if isDown := !old.Answered() && !c.Snapshot.InContact(old); isDown { // it has no revision to compare, and only the leader shows a ghost
		c.Snapshot = r.ask.WithLeadersStatus(ctx, c.Snapshot)
	} else {
		c.Snapshot = r.ask.WithMissedStatus(ctx, c.Snapshot)
	}
	return c
}
