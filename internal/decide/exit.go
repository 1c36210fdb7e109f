package decide

import (
	"regexp"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// RecordExit records a report of the Exited hook, and sets Exit if the report is about the current run. A supervisor
// may keep reporting the previous run. It may also report an exit only once, so a nil report leaves Exit set.
func (l *Launch) RecordExit(exit *cluster.ExitError, sinceStart time.Duration) {
	if exit == nil {
		if l.ExitBefore != nil && !dated(*l.ExitBefore) {
			l.ExitBefore = nil // the old report has cleared, so an identical report would be a new exit
		}
		return
	}
	if !l.fromEarlierRun(*exit, sinceStart) {
		l.Exit = exit
	}
	l.LastReport = exit
}

// IsStopOfOldServer reports whether exit, which may be nil, is the stop that a Restart has made until stoppedAt. systemd
// reports whole seconds, so the time alone cannot separate that stop from a start that follows at once.
func IsStopOfOldServer(exit *cluster.ExitError, stoppedAt time.Time) bool {
	return exit != nil && wasStopped(*exit) && !exit.Ended.IsZero() && !exit.Ended.After(stoppedAt)
}

// wasStopped reports whether the server has ended without an error of its own, as after systemctl stop.
func wasStopped(exit cluster.ExitError) bool {
	const bySIGTERM = 128 + 15
	return exit.Code == 0 || exit.Code == bySIGTERM
}

// supervisorDelay is how long a supervisor may take to notice a new run.
const supervisorDelay = 5 * time.Second

// fromEarlierRun reports whether the exit happened before the last start.
func (l *Launch) fromEarlierRun(exit cluster.ExitError, sinceStart time.Duration) bool {
	called := l.CalledAt
	if exit.Ended.Nanosecond() == 0 { // the supervisor reports whole seconds
		called = called.Truncate(time.Second)
	}
	switch {
	case !exit.Ended.IsZero() && exit.Ended.Before(called):
		return true
	case !l.reportedBeforeStart(exit):
		return false
	case exit.TooEarly() && exit.Ended.IsZero(): // a "too early" exit without a time counts as new: one more start is harmless
		return false
	}
	// A new run can fail with an identical report, unless the report contains a time.
	return dated(exit) || sinceStart <= supervisorDelay
}

// reportedBeforeStart reports whether the Exited hook gave an identical report before the last start.
func (l *Launch) reportedBeforeStart(exit cluster.ExitError) bool {
	before := l.ExitBefore
	return before != nil && exit.Code == before.Code && exit.Output == before.Output && exit.Ended.Equal(before.Ended)
}

// dated reports whether the report contains a time, which makes it unique to one run.
func dated(exit cluster.ExitError) bool {
	return !exit.Ended.IsZero() || logTime.MatchString(exit.Output)
}

var logTime = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d\.\d`)
