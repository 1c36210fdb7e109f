package member

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func (k Kind) level() slog.Level {
	switch k {
	case Warned, Kept, Undecided:
		return slog.LevelWarn
	case Failed, UndoFailed:
		return slog.LevelError
	default:
		return slog.LevelInfo
	}
}

// logEvent writes one log record. id is logged if the event names no member. The member's
// name and URLs have their own field, so the text keeps only its role and ID.
func logEvent(logger *slog.Logger, e Event, id cluster.ID, elapsed time.Duration) {
	attrs := []any{"verb", string(e.Verb), "step", string(e.Step), "peerURL", e.PeerURL, "name", e.Name}
	if e.Member != nil {
		id, attrs = e.Member.ID, append(attrs, "member", e.Member.String())
		full := e.Member.String()
		roleAndID, _, _ := strings.Cut(full, " (")
		e.Text = strings.ReplaceAll(e.Text, full, roleAndID)
	}
	if id != 0 {
		attrs = append(attrs, "memberID", id.String())
	}
	if e.Err != nil {
		attrs = append(attrs, "reason", string(ReasonOf(e.Err)))
	}
	if e.Voters > 0 {
		attrs = append(attrs, "voters", e.Voters, "margin", e.Margin)
	}
	if e.Progress != nil && e.Progress.Index != 0 {
		attrs = append(attrs, "lag", e.Progress.Lag())
	}
	attrs = append(attrs, "elapsed", elapsed.Round(time.Millisecond))
	if e.Text != "" {
		attrs = append(attrs, "text", e.Text)
	}
	logger.Log(context.Background(), e.Kind.level(), "etcdjoin: "+string(e.Kind), attrs...)
}
