package member

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// This file confirms a removal without a client port. If all members advertise 127.0.0.1, the removed
// server had the only one that its host can reach, and may have stopped before its response.

// keepIfLastFacts keeps the facts of d if its removal may prevent every further read.
func (r *reader) keepIfLastFacts(d *decision) {
	switch {
	case decide.EndsWithoutClientPort(d.facts, d.act):
		r.beforeRemoval = &d.facts
	case d.act.Writes():
		r.beforeRemoval = nil
	}
}

// lastRemoval returns the member whose removal completes the operation; 0 if there is none.
func (r *reader) lastRemoval() cluster.ID {
	switch {
	case oneOf(r.verb, VerbRemove, VerbLeave):
		return r.goal.TargetID
	case r.verb == VerbAbort:
		return r.journal.Cleanup.Removed
	case r.joining() && r.beforeRemoval != nil:
		return r.goal.Old
	}
	return 0
}

// factsAfterLastRemoval returns the facts that end the operation although its read has failed with readErr.
// removed is false unless the removal that completes the operation is confirmed.
func (r *reader) factsAfterLastRemoval(ctx context.Context, readErr error) (_ decide.Case, removed bool) {
	r.confirmRemovalAtLeader(ctx)
	if id := r.lastRemoval(); id == 0 || !r.journal.Absent[id].Proven() {
		return decide.Case{}, false
	}
	c := decide.Case{Goal: r.goal}
	if r.joining() { // the result of a replacement describes the new voter and the cluster
		c = r.beforeRemoval.WithoutOld()
	}
	c.ReadErr = readErr
	return r.withJournal(c), true
}

// confirmRemovalAtLeader records the result of the operation's last remove, as the leader's peer port shows it.
// An Abort archives data after the removal, so it uses this evidence only if it has expected to lose the client port.
func (r *reader) confirmRemovalAtLeader(ctx context.Context) {
	id, last := r.journal.Remove.ID, r.looker.Last
	expected := r.byID() || r.beforeRemoval != nil
	if id == 0 || id != r.lastRemoval() || !expected {
		return
	}
	listing := r.ask.ListingAtLeader(ctx, last, id)
	if ctx.Err() != nil { // an interrupted request could have shown the member
		return
	}
	if removed := r.journal.RecordListing(listing); removed != 0 {
		_ = r.onRemoved(ctx, last, removed) // only this host's hooks can fail, and it calls none after a last removal
	}
}
