package member

import (
	"cmp"
	"context"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// readAndDecide reads the cluster and decides. It then confirms the action with the checks that are too
// expensive for every pass, which can turn it into another one.
func (op *operation) readAndDecide(ctx context.Context, fresh bool) (decision, error) {
	d, err := op.applyRules(ctx, fresh)
	if err == nil && d.act.Do == DoPromote && !op.server.Fit() {
		if d.act = op.confirmPromotion(ctx, d.facts, d.act); d.act.Do == DoPromote {
			d, err = op.applyRules(ctx, true) // the read through the learner must come last
		}
		err = cmp.Or(err, ctx.Err())
	}
	switch c, m := d.facts, d.act.Member; {
	case err != nil:
	case d.act.Do == DoStart && op.verb == VerbAdd:
		d.act, err = decide.InsteadOfStart(d.act, op.host.startBlocked(ctx, c, m)), ctx.Err()
	case d.act.RemovesVoter():
		d.act, err = decide.ConfirmRemoval(c, d.act, op.ask.Remaining(ctx, c.Snapshot, m)), ctx.Err()
	}
	return d, err
}

// applyRules reads the cluster and decides. Before a write or a refusal it reads all voters
// again, because their status may be from an earlier pass. Some actions need further facts.
func (op *operation) applyRules(ctx context.Context, fresh bool) (decision, error) {
	c, err := op.read.facts(ctx, fresh)
	if err != nil {
		return decision{}, err
	}
	act := op.rules(c)
	if (act.Writes() || act.Do == DoRefuse) && !c.Snapshot.Fresh && !fresh {
		return op.applyRules(ctx, true)
	}
	if decide.NeedsURLChecks(c, act) {
		if c, err = op.read.withURLChecks(ctx, c); err != nil {
			return decision{}, err
		}
		act = op.rules(c)
	}
	if decide.NeedsProcessStarts(c, act) {
		if c.ProcessStarts = op.ask.ProcessStarts(ctx, c.Snapshot); ctx.Err() != nil {
			return decision{}, ctx.Err()
		}
		act = op.rules(c)
	}
	if retry, err := op.looker.GhostCheck(); retry && err != nil && decide.MayRemoveGhost(c, act) {
		return op.applyRules(ctx, true)
	}
	if found, err := op.read.findGhost(ctx, c, act); err != nil {
		return decision{}, err
	} else if found {
		return op.applyRules(ctx, true)
	}
	return decision{c, decide.Guard(c, act, op.read.conditions(ctx, c, act))}, nil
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
