package member

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/errtype"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// This file describes a wait that the caller's context has ended.

// resultsFromCancellation reports whether the only pass that had a reason to wait was canceled. Its requests
// may have failed for no other reason.
func (w *waiter) resultsFromCancellation(ctx context.Context) bool {
	hasProgress := errtype.Has[*cluster.StallError](w.current.why)
	return errors.Is(ctx.Err(), context.Canceled) && w.current.count == 1 && !hasProgress
}

// interrupted adds the current action or wait to the error of the caller's context.
func (w *waiter) interrupted(err error) error {
	why := w.current.why
	switch stall, stalled := why.(*cluster.StallError); { //nolint:errorlint // it is stored unwrapped
	case w.action() != "":
		return reason.WithText(err, fmt.Sprintf("%s during %q", contextEnd(err), w.action()))
	case why == nil:
		return err
	case errors.Is(err, context.Canceled) && w.isUsual():
		return gaveUp(err, usualWait{why})
	case stalled:
		return gaveUp(err, notStalled{stall})
	}
	return gaveUp(err, why)
}

// isUsual reports whether a healthy start has the current wait too.
func (w *waiter) isUsual() bool {
	why := w.current.why
	stall, stalled := errors.AsType[*cluster.StallError](why)
	switch {
	case stalled:
		return stall.Progress.Still < usualStart && !hasKnownCause(stall.Progress)
	case errors.Is(why, errCycling):
		return true
	}
	duringStart := errors.Is(why, reason.ErrNotLive) || errors.Is(why, reason.ErrNoList) ||
		errors.Is(why, reason.ErrNotListed) || errors.Is(why, reason.ErrNotShown)
	return duringStart && time.Since(w.current.since) < usualStart && classify.Advice(why.Error()) == ""
}

// usualWait is the cause of a wait, without its reason and its advice. errors.As still finds its StallError.
type usualWait struct{ why error }

func (u usualWait) Error() string {
	var stall *cluster.StallError
	if u.As(&stall) {
		return progressText(stall.Progress)
	}
	return u.why.Error()
}

func (u usualWait) As(target any) bool {
	stall, ok := target.(**cluster.StallError)
	if ok {
		*stall, ok = errors.AsType[*cluster.StallError](u.why)
	}
	return ok
}

// gaveUp joins the error of the caller's context and the cause of the wait. The text starts with the cause.
//
// The error is retryable, because an uninterrupted call would have kept waiting. If a pass finds the cause after the
// time limit, sleep returns that cause alone.
func gaveUp(ctxErr, cause error) error {
	text := strings.TrimSuffix(cause.Error(), ": "+ctxErr.Error())
	err := reason.WithText(errors.Join(ctxErr, cause), text+"; "+contextEnd(ctxErr))
	if errors.Is(ctxErr, context.DeadlineExceeded) && errtype.Has[*cluster.SilenceError](cause) {
		return err // each call begins the proof that a member is dead again, so the same deadline would end it too
	}
	return reason.Provisional(err)
}

func contextEnd(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "timed out"
	}
	return "canceled"
}

// beforeStall replaces ErrStalled with ErrNotLive, for a wait that still has time left.
func beforeStall(why error) error {
	if stall, ok := errors.AsType[*cluster.StallError](why); ok {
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
