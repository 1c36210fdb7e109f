package member

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Replacement is the result of a successful Replace.
type Replacement struct {
	Result                // of the new member's join
	Old    cluster.Member `json:"old"` // last seen state; only the ID if it was already removed
	// Order says whether the add or the removal came first, and Because gives the reason. Both are
	// empty if the old member was already removed.
	Order   Order  `json:"order,omitempty"`
	Because string `json:"because,omitempty"`
}

// Replace puts the joiner's server, which will listen on peerURL, in the place of the
// member with the ID old: the new one joins as by Join, and the old one is removed, its
// leadership moved away first. It says which of the two came first, and why, in its result
// and in the event [Ordering]; [Engine.PlanReplace] says it before.
//
// The old member stays until the new one votes and serves, wherever that can be. It goes
// first where it is in the way: it has the same peer URLs (a replacement in place), the
// same name, or its data is in our directory; where it is a learner; and where it is
// silent, and etcd or the gate would let nobody in before it is gone (one dead of three is
// always such a case). Nobody is removed first unless the rest keeps its quorum and the
// join can go on afterwards. Where no order is safe it is refused with [ErrQuorumAtRisk],
// nothing is written, and the hint names what would be safe.
//
// In place, the disk of old may be lost, or its machine renewed, or it may run still: once
// its entry is gone, Config.Stop is called, and data that is old's is moved aside by
// Config.DataDir, which Config.Rejoin must allow: without that, data of old that is there
// is a refusal, before anything is written. A voter that runs is taken out as well, where
// the rest keeps its quorum: with three voters none may fail then until the new one votes.
// It stays until Config.MayAdd has agreed, while another learner may hold the slot, and
// while another voter is missing that was there when this began.
//
// If another voter joins during the call, Replace waits up to 30 seconds to see which member it
// replaces. If that is old, Replace fails with [ErrNoMember] instead of growing the cluster.
//
// The server of an old member elsewhere is not touched: it is for its host to stop it, once
// Replace has succeeded. To call it again after any failure, a crash included, is right: it
// finds by looking which half is done. With an even number of voters only Config.State tells
// a new member that came in old's place from one that was there: without it a live voter is
// not removed then, and the error says so. That old is not in the list is proven, which takes a
// second, and counts as done: an ID that was never there does so, too. What a failed join
// leaves is undone as Join would; a member that was removed does not come back.
func (e *Engine) Replace(ctx context.Context, old cluster.ID, peerURL string) (Replacement, error) {
	op, err := e.beginReplace(ctx, VerbReplace, old, peerURL)
	if err != nil {
		return Replacement{}, err
	}
	defer op.close()
	result, err := op.join(ctx)
	if err != nil {
		return Replacement{}, err
	}
	r := op.journal.Replacement
	return Replacement{Result: result, Old: r.Old, Order: r.Order, Because: r.Because}, nil
}

// PlanReplace returns the [Plan] of a Replace without changing anything. Plan.Order says whether
// the add or the removal would come first, and Plan.Because gives the reason.
func (e *Engine) PlanReplace(ctx context.Context, old cluster.ID, peerURL string) (Plan, error) {
	op, err := e.beginReplace(ctx, VerbPlan, old, peerURL)
	if err != nil {
		return Plan{}, err
	}
	defer op.close()
	return op.plan(ctx)
}

func (e *Engine) beginReplace(ctx context.Context, verb Verb, old cluster.ID, peerURL string) (*operation, error) {
	if old == 0 {
		return nil, reason.Input("old", "0", "must not be 0")
	}
	op, err := e.begin(ctx, verb, peerURL)
	if err == nil {
		op.rules, op.goal.Old, op.journal.Replacement.Old.ID = decide.Replacing, old, old
	}
	return op, err
}
