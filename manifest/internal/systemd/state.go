package systemd

import (
	"strconv"
	"strings"
	"time"
)

// unitRestartsWithin is how long a failed unit may wait for its first automatic restart.
const unitRestartsWithin = 16 * time.Second

// journalCompleteAfter is how long after an exit the journal is read. The journal needs a moment for
// the last lines, and the time of the exit has whole seconds.
const journalCompleteAfter = 2 * time.Second

// StateProperties is the value of --property that a [State] needs.
const StateProperties = "FragmentPath,SubState,Result,Job,NRestarts," +
	"ExecMainCode,ExecMainStatus,ExecMainStartTimestamp,StateChangeTimestamp,TimeoutStartUSec"

// State holds the properties that systemctl show prints.
type State map[string]string

// ParseState parses the output of systemctl show, which must have run with TZ=UTC and LC_ALL=C.
func ParseState(text string) State {
	state := State{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		state[name] = value
	}
	return state
}

func (s State) number(name string) int {
	n, _ := strconv.Atoi(s[name])
	return n
}

// Time returns a property that is a timestamp; zero if it is not set.
func (s State) Time(name string) time.Time {
	t, _ := time.Parse("Mon 2006-01-02 15:04:05 MST", s[name])
	return t
}

// NearsStartTimeout reports whether the unit has used half of its start timeout, or all of it. Result
// alone is not enough, because Debian's unit restarts after 100 ms, which resets Result.
func (s State) NearsStartTimeout(now time.Time) bool {
	limit, err := time.ParseDuration(strings.NewReplacer("min", "m", " ", "").Replace(s["TimeoutStartUSec"])) // "1min 30s" or "infinity"
	if err != nil {
		return false
	}
	timedOut := s["Result"] == "timeout"
	halfUsed := s["SubState"] == "start" && now.Sub(s.Time("StateChangeTimestamp")) > limit/2
	return timedOut || halfUsed
}

// Idle reports whether the service is stopped, and systemd is not about to start it.
func (s State) Idle() bool {
	stopped := s["SubState"] == "failed" || s["SubState"] == "dead"
	return stopped && s.number("Job") == 0
}

// HasNoProcess reports whether the service is stopped, or waits for its automatic restart.
func (s State) HasNoProcess() bool { return s.Idle() || s["SubState"] == "auto-restart" }

// Exit returns the exit code of the service and its time. exited is false if the service runs, or if a restart may still succeed.
func (s State) Exit(now time.Time) (code int, ended time.Time, exited bool) {
	ended = s.Time("StateChangeTimestamp")
	if ended.IsZero() || !s.exitIsFinal(now.Sub(ended)) {
		return 0, time.Time{}, false
	}
	return s.exitCode(), ended, true
}

// exitIsFinal reports whether the service has exited and waiting longer is useless. age is the time since
// the unit's state has changed.
func (s State) exitIsFinal(age time.Duration) bool {
	journalComplete := age >= journalCompleteAfter
	switch s["SubState"] {
	case "failed", "dead":
		return s.Idle() && journalComplete
	case "auto-restart":
		if s.killed() { // the signal may have come from another program, so the restart may succeed
			return false
		}
		restarts := s.number("NRestarts")
		// systemd counts a restart when it queues its job, and keeps this state until that job runs.
		failedTwice := restarts == 1 && s.number("Job") == 0 && journalComplete
		keepsFailing := restarts > 1
		restartOverdue := age > unitRestartsWithin
		return failedTwice || keepsFailing || restartOverdue
	}
	return false
}

// killed reports whether a signal has ended the service.
func (s State) killed() bool {
	return s.number("ExecMainCode") > 1 // 1 is CLD_EXITED
}

// exitCode returns the exit code as a shell would report it.
func (s State) exitCode() int {
	status := s.number("ExecMainStatus")
	switch {
	case s.killed(): // status is the number of the signal
		return 128 + status
	case status == 0 && s["Result"] != "success": // for example, a missing environment file
		return 1
	}
	return status
}
