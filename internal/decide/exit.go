package decide

import (
	"regexp"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// RecordExit records a report of the Exited hook. A supervisor may report an exit only once, and
// may report the previous run for as long as the next one lives.
func (l *Launch) RecordExit(exit *cluster.ExitError, sinceStart time.Duration) {
	switch {
	case exit == nil && l.ExitBefore != nil && !dated(*l.ExitBefore):
		l.ExitBefore = nil // the old report has cleared, so an identical report would be a new exit
	case exit == nil:
	case l.fromEarlierRun(*exit, sinceStart):
		l.LastReport = exit
	default:
		l.Exit, l.LastReport = exit, exit
	}
}

// supervisorDelay is how long a supervisor may take to notice a new run.
const supervisorDelay = 5 * time.Second

// fromEarlierRun reports whether the exit happened before the last start.
func (l *Launch) fromEarlierRun(exit cluster.ExitError, sinceStart time.Duration) bool {
	before, called := l.ExitBefore, l.CalledAt
	if exit.Ended.Nanosecond() == 0 { // the supervisor reports whole seconds
		called = called.Truncate(time.Second)
	}
	same := before != nil && exit.Code == before.Code && exit.Output == before.Output && exit.Ended.Equal(before.Ended)
	switch {
	case !exit.Ended.IsZero() && exit.Ended.Before(called):
		return true
	case !same || exit.TooEarly() && exit.Ended.IsZero(): // a "too early" exit without a time counts as new: one more start is harmless
		return false
	}
	return dated(exit) || sinceStart <= supervisorDelay
}

// dated reports whether the report contains a time, which makes it unique to one run.
func dated(exit cluster.ExitError) bool {
	return !exit.Ended.IsZero() || logTime.MatchString(exit.Output)
}

var logTime = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d\.\d`)
