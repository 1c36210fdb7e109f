package learner

import (
	"context"
	"log/slog"
	"maps"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/member"
)

// roundFilter drops the log lines that every round of a Promoter would repeat.
type roundFilter struct {
	slog.Handler
	logged map[string]time.Time
}

// Handle logs each recurring line about a learner at most once in five minutes. It logs all other lines.
func (f roundFilter) Handle(ctx context.Context, r slog.Record) error {
	attrs := map[string]string{}
	for attr := range r.Attrs {
		attrs[attr.Key] = attr.Value.String()
	}
	key := r.Message + " " + attrs["memberID"] + " " + attrs["reason"]
	switch member.Kind(strings.TrimPrefix(r.Message, "etcdjoin: ")) {
	case member.Warned:
		key += attrs["text"]
	case member.Found, member.Progressed, member.Waiting, member.Slotted, member.OneWay, member.Failed:
	default:
		return f.Handler.Handle(ctx, r)
	}
	maps.DeleteFunc(f.logged, func(_ string, at time.Time) bool { return r.Time.Sub(at) >= repeatInterval })
	if _, recent := f.logged[key]; recent && attrs["memberID"] != "" {
		return nil
	}
	f.logged[key] = r.Time
	return f.Handler.Handle(ctx, r)
}
