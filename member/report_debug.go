package member

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// This file writes the debug log of an operation: each action that it takes, and the beginning of each wait.

const ruleSeparator = " > "

// logAction logs an action with its rules. Call it only once nothing can replace or postpone the action.
// For a request, call it afterwards, because the logger can stall.
func (r *reporter) logAction(ctx context.Context, act decide.Act, attrs ...any) {
	r.debug(ctx, "decided", append([]any{"do", string(act.Do), "rules", strings.Join(act.Rules, ruleSeparator)}, attrs...)...)
}

// logWait logs the beginning of a wait for m, which may be zero. rules have led to the wait or to the action
// that it follows or postpones; nil if the read of the cluster has failed.
func (r *reporter) logWait(m cluster.Member, why error, limit string, rules []string) {
	attrs := []any{"text", shortenDialErrors(reason.Shown(why.Error())), "reason", string(ReasonOf(why)), "limit", limit}
	if deadline, limited := r.looker.Context().Deadline(); limited {
		attrs = append(attrs, "deadlineIn", time.Until(deadline).Round(time.Millisecond))
	}
	if m.ID != 0 {
		attrs = append(attrs, "memberID", m.ID.String())
	}
	if rules != nil {
		attrs = append(attrs, "rules", strings.Join(rules, ruleSeparator))
	}
	r.debug(context.Background(), "wait begins", attrs...)
}

func (r *reporter) debug(ctx context.Context, message string, attrs ...any) {
	if r.config.Logger.Enabled(ctx, slog.LevelDebug) {
		r.config.Logger.DebugContext(ctx, "etcdjoin: "+message, append(attrs, "verb", string(r.verb), "peerURL", r.peerURL)...)
	}
}
