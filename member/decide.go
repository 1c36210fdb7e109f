package member

import (
	"cmp"
	"context"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// readAndDecide reads the cluster and decides. It then confirms the action with the checks that are too
// expensive for every pass, which can turn it into another one.
func (op *operation) readAndDecide(ctx context.Context, fresh bool) (*decision, error) {
	d, err := op.applyRules(ctx, fresh)
	if err == nil && d.act.Do == DoPromote && !op.server.Fit() {
		if d.act = op.confirmPromotion(ctx, d.facts, d.act); d.act.Do == DoPromote {
			d, err = op.applyRules(ctx, true) // the read through the learner must come last
		}
		err = cmp.Or(err, ctx.Err())
	}
	switch m := d.act.Member; {
	case err != nil:
	case d.act.Do == DoStart && op.verb == VerbAdd:
		d.act, err = decide.InsteadOfStart(d.act, op.host.startBlocked(ctx, d.facts, m)), ctx.Err()
	case d.act.RemovesVoter():
		d.act, err = decide.ConfirmRemoval(d.facts, d.act, op.ask.Remaining(ctx, d.facts.Snapshot, m)), ctx.Err()
	}
	return d, err
}

// applyRules reads the cluster and decides, until the facts suffice for the action.
func (op *operation) applyRules(ctx context.Context, fresh bool) (d *decision, err error) {
	d = new(decision)
	for again := true; again && err == nil; fresh = true {
		if d.facts, err = op.read.facts(ctx, fresh); err == nil {
			again, err = op.completeFacts(ctx, d, fresh)
		}
	}
	if err == nil {
		known := op.read.conditions(ctx, d.facts, d.act)
		d.act = decide.Guard(d.facts, d.act, known)
	}
	return d, err
}

// completeFacts decides, and adds the facts that only some actions need. It reports whether all voters must
// be read again: before a write or a refusal, their status must not be from an earlier pass.
func (op *operation) completeFacts(ctx context.Context, d *decision, fresh bool) (readAgain bool, err error) {
	if d.act = op.checkedRules(d.facts); (d.act.Writes() || d.act.Do == DoRefuse) && !d.facts.Snapshot.Fresh && !fresh {
		return true, nil
	}
	if decide.NeedsURLChecks(d.facts, d.act) {
		if d.facts, err = op.read.withURLChecks(ctx, d.facts); err != nil {
			return false, err
		}
		d.act = op.checkedRules(d.facts)
	}
	if decide.NeedsProcessStarts(d.facts, d.act) {
		if d.facts.ProcessStarts = op.ask.ProcessStarts(ctx, d.facts.Snapshot); ctx.Err() != nil {
			return false, ctx.Err()
		}
		d.act = op.checkedRules(d.facts)
	}
	if decide.NeedsRunningLearner(d.facts, d.act) {
		d.facts.RunningLearner = op.ask.RunningLearner(ctx, d.facts.Snapshot)
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		d.act = op.checkedRules(d.facts)
	}
	if retry, err := op.looker.GhostCheck(); retry && err != nil && decide.MayRemoveGhost(d.facts, d.act) {
		return true, nil
	}
	return op.read.findGhost(ctx, d.facts, d.act)
}

// checkedRules applies the operation's rules, and refuses arguments that contradict each other.
func (op *operation) checkedRules(c decide.Case) decide.Act {
	return decide.CheckArguments(c, op.rules(c))
}

// confirmPromotion checks that the learner will work as a voter, and warns of the remaining risks.
func (op *operation) confirmPromotion(ctx context.Context, c decide.Case, act decide.Act) decide.Act {
	own, _ := c.Own()
	fitness := op.server.Fitness(ctx, c, own)
	if act = decide.ConfirmPromotion(c, act, fitness); ctx.Err() != nil {
		return act
	}
	if op.report.warn(decide.DiskWarning(own.Member, fitness)); act.Do == DoPromote {
		op.server.MarkFit()
		for _, text := range decide.PromotionWarnings(c, own.Member, fitness) {
			op.report.warn(text)
		}
	}
	return act
}
