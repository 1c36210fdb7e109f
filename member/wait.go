package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v4"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/internal/watch"
)

const (
	// connectedFor is how long the leader must have been connected to the voters before etcd
	// changes the membership. settleTime is the shortest time limit for that wait.
	connectedFor = 5 * time.Second
	settleTime   = 3 * connectedFor

	shortPause   = 100 * time.Millisecond
	maxOvershoot = time.Second // how much a slow read of the cluster may extend a wait
)

// waiter decides how long an operation pauses between passes (read, decide, act), and when it gives up.
type waiter struct {
	*scope
	report *reporter
	freeze interface {
		Frozen() time.Duration
		Stop()
	}

	current      wait
	action       Do            // the action in progress; empty during a wait
	readTime     time.Duration // duration of the last read of the cluster
	newestMember time.Time     // earliest time at which the newest member may have been added

	afterError backoff.BackOff
	polling    *pace.Proportional // the pauses while waiting for the cluster
	watching   *pace.Proportional // the pauses while waiting for the joining server; its response ends a pause
}

// wait is the state between two actions. Its reason can change.
type wait struct {
	why   error     // nil if the operation is not waiting
	kind  string    // see waitKind
	since time.Time // since when the kind has been the same

	idleSince time.Time     // the last progress of any kind
	longest   time.Duration // the longest limit of any kind so far

	reported   map[string]time.Time // the last event for each kind
	lastReport time.Time
}

func newWaiter(s *scope, report *reporter) *waiter {
	return &waiter{scope: s, report: report, freeze: pace.NewFreezeDetector(), afterError: pace.Faults(),
		polling: pace.NewProportional(5*time.Millisecond, 3*time.Second), watching: pace.NewProportional(25*time.Millisecond, 3*time.Second)}
}

// because records why the operation waits, and returns pause.
func (w *waiter) because(m cluster.Member, why error, pause backoff.BackOff) backoff.BackOff {
	now, current := time.Now(), &w.current
	w.report.subject, current.why = m, why
	if kind := waitKind(why); current.kind != kind {
		current.kind, current.since = kind, now
	}
	current.longest = max(current.longest, w.limit())
	current.idleSince = cmp.Or(current.idleSince, now)
	if moved := lastProgress(why, now); moved.After(current.idleSince) {
		current.idleSince = moved
	}
	if current.reportDue(now) || w.goal.Stepping() && current.reported == nil { // a Step reports at once, because the next Step may come much later
		w.report.emit(waitEvent(m, beforeStall(why)))
	}
	return pause
}

// reportDue reports whether to emit an event for the wait: after one second, because most waits are shorter,
// and then every 30 s. Short waits that alternate are reported too.
func (w *wait) reportDue(now time.Time) bool {
	const lasts, again = time.Second, 30 * time.Second
	if w.lastReport.IsZero() {
		w.lastReport = now
	}
	last, reported := w.reported[w.kind]
	if reported && now.Sub(last) < again || !reported && now.Sub(w.since) < lasts && now.Sub(w.lastReport) < again {
		return false
	}
	if w.reported == nil {
		w.reported = map[string]time.Time{}
	}
	w.reported[w.kind], w.lastReport = now, now
	return true
}

// waitKind identifies a wait, without the numbers that change in its text.
func waitKind(err error) string {
	var stall *cluster.StallError
	var slot *cluster.SlotError
	switch {
	case errors.As(err, &stall):
		return string(stall.Progress.Phase)
	case errors.As(err, &slot):
		return slot.Holders[0].ID.String()
	}
	return strings.SplitN(reason.Shown(err.Error()), ":", 2)[0]
}

// lastProgress returns when the wait last made progress; zero if that is not observable.
func lastProgress(why error, now time.Time) time.Time {
	var stall *cluster.StallError
	switch {
	case errors.As(why, new(*cluster.SlotError)): // the wait for another learner never counts as stalled
		return now
	case !errors.As(why, &stall):
		return time.Time{}
	case !stall.Progress.Stalls():
		return now
	}
	return now.Add(-stall.Progress.Still)
}

// asDecided records a wait that the rules chose, and returns the pause that fits its reason.
func (w *waiter) asDecided(ctx context.Context, c decide.Case, act decide.Act) backoff.BackOff {
	switch {
	case ctx.Err() != nil && w.current.why != nil && w.current.kind != waitKind(act.Why):
		return w.polling // act.Why results from the cancellation, so the earlier reason is kept
	case act.Suspect != 0:
		w.looker.Suspect(act.Suspect)
		return w.because(act.Member, act.Why, backoff.NewConstantBackOff(time.Second))
	case errors.Is(act.Why, reason.ErrSlotTaken):
		return w.because(act.Member, act.Why, w.competing(max(slotPause(act.Why), shortPause)))
	case c.ReadErr != nil:
		return w.because(act.Member, act.Why, w.afterError)
	}
	if own, _ := c.Own(); w.server.Of(own.ID) && !c.Snapshot.NoQuorum {
		if idle, due := w.server.NudgeDue(own, c.Progress); due {
			w.nudge(ctx, c.Snapshot, own.Member, "it did not respond for "+idle.String()+" on an idle cluster")
		}
	}
	if w.server.Of(act.Member.ID) && c.Progress.Phase == cluster.NotStarted && !w.server.NeedsClientURLs() && !w.goal.Stepping() {
		// The server's first response ends the pause, so frequent passes would only load the voters.
		pause := max(min(4*c.Progress.Elapsed, 1500*time.Millisecond), w.watching.NextBackOff())
		return w.because(act.Member, act.Why, backoff.NewConstantBackOff(pause))
	}
	if w.server.Of(act.Member.ID) {
		return w.because(act.Member, act.Why, w.watching)
	}
	return w.because(act.Member, act.Why, w.polling)
}

// nudge commits an empty raft entry to unblock a new server on an idle cluster; see watch.Server.NudgeDue.
func (w *waiter) nudge(ctx context.Context, s cluster.Snapshot, m cluster.Member, why string) {
	via, _ := s.Via()
	_, err := w.ask.Barrier(ctx, s, via, w.ask.Reach.EndpointTimeout)
	if w.report.recordResult("barrier", err); err == nil {
		w.report.emit(Event{Kind: Nudged, Member: &m, Text: why})
	}
}

// afterFailedRead returns the pause after a failed read of the cluster, or a final error.
func (w *waiter) afterFailedRead(ctx context.Context, err error) (backoff.BackOff, error) {
	if ctx.Err() != nil {
		return nil, w.interrupted(ctx.Err())
	}
	w.report.recordResult("read", err)
	why, final := classify.ReadFailure(err)
	if final {
		return nil, why
	}
	return w.because(cluster.Member{}, why, w.afterError), nil
}

// sleep pauses between two passes. A nil pause means that an action has ended the wait. An error
// ends the operation.
func (w *waiter) sleep(ctx context.Context, pause backoff.BackOff) error {
	if pause != w.afterError {
		w.afterError.Reset()
	}
	if pause == nil {
		w.current = wait{}
		w.polling.Reset()
		w.watching.Reset()
		return ctx.Err()
	}
	if err := w.expired(); err != nil {
		return err
	}
	d, wake := pause.NextBackOff(), w.wake
	if left, limited := w.timeLeft(); limited && (d > left || d+w.readTime > left+maxOvershoot) {
		d = max(left, 0)
	}
	if !interruptible(pause) || errors.Is(w.current.why, reason.ErrNotShown) {
		wake = nil
	}
	select {
	case <-ctx.Done():
	case <-time.After(d):
	case <-wake:
	}
	if ctx.Err() != nil {
		return w.interrupted(ctx.Err())
	}
	if w.readTime > maxOvershoot { // reads are too slow for one more pass after the time limit
		return w.expired()
	}
	return nil
}

// expired returns the reason for the wait once its time is up.
func (w *waiter) expired() error {
	w.skipFreeze()
	if left, limited := w.timeLeft(); limited && left <= 0 {
		return w.current.why
	}
	return nil
}

// timeLeft returns how long the wait may still last. A wait for another learner has no limit.
// If reasons alternate, the whole wait ends after twice the longest of their limits.
func (w *waiter) timeLeft() (left time.Duration, limited bool) {
	var stall *cluster.StallError
	switch why := w.current.why; {
	case why == nil, errors.As(why, new(*cluster.SlotError)):
		return 0, false
	case errors.As(why, &stall):
		return w.limit() - stall.Progress.Still, stall.Progress.Stalls()
	}
	return min(w.limit()-time.Since(w.current.since), 2*w.current.longest-time.Since(w.current.idleSince)), true
}

// limit returns StallTimeout, or more if the current wait is known to take longer. Until the
// first response, ConnectTimeout takes its place.
func (w *waiter) limit() time.Duration {
	var needs time.Duration
	var silence *cluster.SilenceError
	var stall *cluster.StallError
	switch why := w.current.why; {
	case w.config.ConnectTimeout > 0 && w.looker.Of == 0:
		return w.config.ConnectTimeout
	case errors.As(why, &silence):
		needs = silence.Needs + settleTime
	case errors.As(why, &stall) && stall.Progress.Phase == cluster.Silent:
		needs = 3 * watch.PortDelay // time for two calls of nudge
	case errors.Is(why, reason.ErrUnhealthy):
		needs = settleTime
	}
	return max(w.config.StallTimeout, needs)
}

// skip excludes a period from the wait.
func (w *waiter) skip(d time.Duration) {
	if w.current.why != nil {
		w.current.since, w.current.idleSince = w.current.since.Add(d), w.current.idleSince.Add(d)
	}
}

// skipFreeze excludes the time in which this process did not run. The server may have been frozen
// with it, and would otherwise count as stalled when both resume.
func (w *waiter) skipFreeze() {
	frozen := w.freeze.Frozen()
	w.skip(frozen)
	w.server.Skip(frozen)
}

// interrupted adds the current action or wait to the error of the caller's context.
func (w *waiter) interrupted(err error) error {
	if w.action != "" {
		return reason.WithText(err, fmt.Sprintf("%s during %q", contextEnd(err), w.action))
	}
	switch why := w.current.why.(type) { //nolint:errorlint // it is stored unwrapped
	case nil:
		return err
	case *cluster.StallError:
		return gaveUp(err, notStalled{why})
	}
	return gaveUp(err, w.current.why)
}

// gaveUp joins the error of the caller's context and the cause of the wait. The text starts with the cause.
func gaveUp(ctxErr, cause error) error {
	text := strings.TrimSuffix(cause.Error(), ": "+ctxErr.Error())
	return reason.WithText(errors.Join(ctxErr, cause), text+"; "+contextEnd(ctxErr))
}

func contextEnd(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "timed out"
	}
	return "canceled"
}

// beforeStall replaces ErrStalled with ErrNotLive, for a wait that still has time left.
func beforeStall(why error) error {
	if stall := (*cluster.StallError)(nil); errors.As(why, &stall) {
		return reason.Within(reason.ErrNotLive, notStalled{stall})
	}
	return why
}

// notStalled is a StallError that does not match ErrStalled, for use before StallTimeout has passed.
type notStalled struct{ *cluster.StallError }

func (m notStalled) Is(target error) bool {
	return target != reason.ErrStalled && m.StallError.Is(target)
}

func (m notStalled) As(target any) bool {
	stall, ok := target.(**cluster.StallError)
	if ok {
		*stall = m.StallError
	}
	return ok
}

// randomPause is the pause while several joiners compete for the next membership change. It is
// randomised and cannot be interrupted, because etcd drops one of two simultaneous changes.
type randomPause time.Duration

func (p randomPause) NextBackOff() time.Duration { return pace.Spread(time.Duration(p)) }
func (randomPause) Reset()                       {}

// fixedPause is a pause that lasts its full time.
type fixedPause struct{ backoff.BackOff }

// interruptible reports whether a server's response ends the pause.
func interruptible(pause backoff.BackOff) bool {
	switch pause.(type) {
	case randomPause, fixedPause:
		return false
	}
	return true
}

// competing returns a randomPause. Steps back off instead, because the caller paces them.
func (w *waiter) competing(d time.Duration) backoff.BackOff {
	if w.goal.Stepping() {
		return w.afterError
	}
	return randomPause(d)
}

// untilConnected returns the pause after "unhealthy cluster". It grows with the wait, but is short
// about five seconds after the newest member was added, when most of these waits end.
func (w *waiter) untilConnected() backoff.BackOff {
	away := (connectedFor - time.Since(w.newestMember)).Abs()
	return w.competing(min(max(min(time.Since(w.current.since)/2, away/4), shortPause), 3*time.Second))
}

// slotPause returns a pause that grows with the age of the learner in the slot; 0 for other waits.
func slotPause(why error) time.Duration {
	var slot *cluster.SlotError
	var silence *cluster.SilenceError
	if !errors.As(why, &slot) || errors.As(why, &silence) {
		return 0
	}
	return min(slot.Holders[0].Seen/10, 3*time.Second)
}
