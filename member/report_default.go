package member

import (
	"log/slog"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// noLogger replaces a nil Config.Logger.
var noLogger = slog.New(slog.DiscardHandler)

// defaultLog has the recent records of the default logger. It belongs to the process, because each Step can
// have a new joiner and no Memory.
var defaultLog = struct {
	sync.Mutex
	recent decide.Reported
}{recent: decide.Reported{}}

// loggerFor returns the logger for the record of e. If the caller receives no events, a warning goes to
// the default logger, because the call may succeed and nothing else would show it.
func (r *reporter) loggerFor(level slog.Level, e Event) *slog.Logger {
	if level != slog.LevelWarn || r.config.Logger != noLogger || r.config.Observe != nil {
		return r.config.Logger
	}
	defaultLog.Lock()
	defer defaultLog.Unlock()
	if defaultLog.recent.Repeats(r.looker.Last.ClusterID.String()+" "+r.peerURL+" "+e.Text, time.Now()) {
		return noLogger
	}
	return slog.Default()
}
