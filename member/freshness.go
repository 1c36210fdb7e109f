package member

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// The following code decides whether the facts are recent enough for a change.
//
// The rule: a change rests only on facts that were read shortly before it. A request, a hook, Config.DataDir,
// Config.State, Config.Observe and the logger can each stall, and members can fail or recover in that time. If the
// facts have aged, the pass reads them again. Their age never causes a refusal. A delay that recurs never keeps a
// call from ending, because each repetition either omits the slow part or accepts its delay.
//
//	check         applies                              limit            repeats
//	tookTooLong   after each stage of a preparation    ReadWithin       the read, without that stage
//	usualAge      before a request, stop or archive    two timeouts     the read, and then accepts its delay
//	fitAt         after the read for a promotion       EndpointTimeout  decide.ConfirmPromotion, and the read
//	keepsMargin   before the read through the learner  EndpointTimeout  only the read of the voters
//	proofExpired  before the promotion                 ReadWithin       the pass
//
// TestNoWriteRestsOnOldFactsIfOneCallStalls measures the resulting bounds, and fails without any one of these checks.
// It uses virtual time, the default timeouts and one stalled call. A bound says how long a fact can have been false
// when the change arrives.
//
//	fact                                      bound                measured  at a round trip of 100 ms
//	the learner runs and has caught up        ReadWithin           0.24 s    0.74 s
//	a promotion or removal keeps the quorum,
//	the other voters serve before a restart,
//	and a learner to remove is still one      EndpointTimeout      2.0 s     2.3 s
//	all others                                3 × EndpointTimeout  4.6 s     4.7 s
//
// The last row includes the facts about a voter that only the Alive hook reaches, and those before a removed member's
// stop or archive. A ReadWithin above half of EndpointTimeout raises the last two bounds. A start is exempt, and so is
// a delay within the stop hook or Archive; Config.StopMember lets a late hook recognise its member.
// If every read is slow, the deadline of a Step must cover two of them.

// errOutdated makes a pass read and decide again. It never ends a call.
var errOutdated = errors.New("the facts are too old for the change")

// tookTooLong reports whether a stage of a preparation has taken so long that the cluster must be read again.
func (s *scope) tookTooLong(began time.Time) bool {
	return time.Since(began) > s.readLimit()
}

// usualAge is the age that the facts had before they were read again; 0 if this is their first read.
type usualAge time.Duration

// exceeded reports whether facts are too old, and then takes their age as usual. It allows two timeouts
// beyond the usual age, because one request that times out is normal beside a frozen member.
func (u *usualAge) exceeded(readAt time.Time, timeout time.Duration) bool {
	age := time.Since(readAt)
	if age <= time.Duration(*u)+2*timeout {
		return false
	}
	*u = usualAge(age)
	return true
}

// outdated reports whether the cluster must be read again before the request for act. A learner cannot cost the
// quorum, so only the check of its peer URLs must be recent.
func (w *writer) outdated(c decide.Case, act decide.Act) bool {
	readAt := c.Snapshot.At
	if act.Do == DoAddLearner {
		readAt = cmp.Or(c.URLsCheckedAt, readAt)
	}
	return w.usualAge.exceeded(readAt, w.ask.ReadTimeout(w.readLimit()))
}

// readRecently reads this host's data before a stop or an archive. It repeats a read that has stalled, because
// another call may have started a new member in that time. After a repetition, the member list must confirm the result.
func readRecently[T any](ctx context.Context, h *host, read func() (T, error)) (T, error) {
	var usual usualAge
	for {
		began := time.Now()
		result, err := read()
		if err != nil {
			return result, err
		}
		repeated := usual != 0
		stalled := usual.exceeded(began, h.ask.Reach.EndpointTimeout)
		switch {
		case stalled:
			continue
		case repeated:
			return result, decide.CheckNoNewMember(h.looker.Last, h.currentMembers(ctx), h.goal.PeerURLs)
		}
		return result, nil
	}
}

// fitAt reports whether decide.ConfirmPromotion has passed shortly before a read of the cluster began. The duration
// of that read is left to keepsMargin and usualAge, because at a distance it can exceed EndpointTimeout every time.
func (s *scope) fitAt(readBegan time.Time) bool {
	return readBegan.Sub(s.server.FitAt()) < s.ask.Reach.EndpointTimeout
}

// keepsMargin reports whether the promotion of m is still as safe as in s. If s has aged, it reads only
// the voters again, because a whole new pass could stall every time.
func (r *reader) keepsMargin(ctx context.Context, s cluster.Snapshot, m cluster.Member) bool {
	promotionMayFollow := !r.server.FitAt().IsZero()
	if !promotionMayFollow || time.Since(s.At) < r.ask.Reach.EndpointTimeout {
		return true
	}
	now, err := r.snapshot(ctx, true)
	return err == nil && decide.PromotionIsAsSafe(now, s, m)
}

// proofExpired returns the reason to wait if the read through the learner is too old for a promotion; otherwise nil.
func (s *scope) proofExpired(c decide.Case) error {
	within := s.readLimit()
	if c.Proof.IsRecent(time.Now(), within) {
		return nil
	}
	return reason.Wrapf(reason.ErrNotLive, "the promotion check expired after %s, before the request was sent", within)
}

// The following code applies the rule of ask.Cluster.Persist to a pass: a check without a response has not passed.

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
