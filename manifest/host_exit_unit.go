package manifest

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// unitRestartsWithin is how long a failed unit may wait for its first automatic restart.
const unitRestartsWithin = 16 * time.Second

// journalCompleteAfter is how long after an exit the journal is read. The journal needs a moment for
// the last lines, and the time of the exit has whole seconds.
const journalCompleteAfter = 2 * time.Second

const unitProperties = "FragmentPath,SubState,Result,Job,NRestarts," +
	"ExecMainCode,ExecMainStatus,ExecMainStartTimestamp,StateChangeTimestamp,TimeoutStartUSec"

// unitExited returns the Exited hook for the unit at unitFile. It runs systemctl show and journalctl
// itself, because a [Runner] returns no output.
func unitExited(unitFile string) func(context.Context) *cluster.ExitError {
	name := filepath.Base(unitFile)
	return func(ctx context.Context) *cluster.ExitError {
		text, err := commandOutput(ctx, "systemctl", "show", "--property="+unitProperties, "--", name)
		if err != nil && ctx.Err() == nil {
			warnf(ctx, "cannot check whether etcd has exited: systemctl show %s: %v", name, err)
		}
		state := parseUnitState(text)
		if !isSameFile(state["FragmentPath"], unitFile) { // the state is unknown, or belongs to another unit with this name
			return nil
		}
		if state.nearsStartTimeout(time.Now()) {
			warnOfStartTimeout(ctx, name, state["TimeoutStartUSec"])
		}
		exit := state.exit(time.Now())
		if exit == nil {
			return nil
		}
		since := cmp.Or(state.time("ExecMainStartTimestamp"), exit.Ended).Add(-time.Second)
		// With --since, systemd up to 253 would return the first lines instead of the last.
		entries, err := commandOutput(ctx, "journalctl", "--unit="+name, "--lines=1000", "--output=json", "--all", "--quiet")
		exit.Output = journalText(entriesSince(entries, since))
		if err != nil || exit.Output == "" {
			exit.Output = "systemd reports " + state["Result"] + " for " + name + ", and its journal is empty or unreadable"
		}
		return exit
	}
}

func isSameFile(a, b string) bool {
	infoA, _ := os.Stat(a)
	infoB, _ := os.Stat(b)
	return os.SameFile(infoA, infoB)
}

// commandOutput returns a command's output, with times in UTC.
func commandOutput(ctx context.Context, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "TZ=UTC", "LC_ALL=C")
	out, err := cmd.Output()
	return string(out), cmp.Or(interruption(ctx, err), err)
}

// unitState holds the properties that systemctl show prints.
type unitState map[string]string

func parseUnitState(text string) unitState {
	state := unitState{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		state[name] = value
	}
	return state
}

func (s unitState) number(name string) int {
	n, _ := strconv.Atoi(s[name])
	return n
}

func (s unitState) time(name string) time.Time {
	t, _ := time.Parse("Mon 2006-01-02 15:04:05 MST", s[name])
	return t
}

// nearsStartTimeout reports whether the unit has used half of its start timeout, or all of it. Result
// alone is not enough, because Debian's unit restarts after 100 ms, which resets Result.
func (s unitState) nearsStartTimeout(now time.Time) bool {
	limit, err := time.ParseDuration(strings.NewReplacer("min", "m", " ", "").Replace(s["TimeoutStartUSec"])) // "1min 30s" or "infinity"
	if err != nil {
		return false
	}
	timedOut := s["Result"] == "timeout"
	halfUsed := s["SubState"] == "start" && now.Sub(s.time("StateChangeTimestamp")) > limit/2
	return timedOut || halfUsed
}

func warnOfStartTimeout(ctx context.Context, unit, limit string) {
	warnf(ctx, "systemd stops %s if etcd is not ready within its start timeout (%s), even during a snapshot. "+
		"Next: if the start can take longer, set TimeoutStartSec=infinity in a drop-in", unit, limit)
}

// exit returns the unit's exit without its output; nil if etcd runs or a restart may still succeed.
func (s unitState) exit(now time.Time) *cluster.ExitError {
	ended := s.time("StateChangeTimestamp")
	if ended.IsZero() || !s.exitIsFinal(now.Sub(ended)) {
		return nil
	}
	return &cluster.ExitError{Code: s.exitCode(), Ended: ended}
}

// exitIsFinal reports whether etcd has exited and waiting longer is useless. age is the time since
// the unit's state has changed.
func (s unitState) exitIsFinal(age time.Duration) bool {
	journalComplete := age >= journalCompleteAfter
	switch s["SubState"] {
	case "failed", "dead":
		jobPending := s.number("Job") != 0 // systemd may be about to start the unit
		return !jobPending && journalComplete
	case "auto-restart":
		if s.killed() { // the signal may have come from another program, so the restart may succeed
			return false
		}
		restarts := s.number("NRestarts")
		failedTwice := restarts == 1 && journalComplete
		keepsFailing := restarts > 1
		restartOverdue := age > unitRestartsWithin
		return failedTwice || keepsFailing || restartOverdue
	}
	return false
}

// killed reports whether a signal has ended etcd.
func (s unitState) killed() bool {
	return s.number("ExecMainCode") > 1 // 1 is CLD_EXITED
}

// exitCode returns the exit code as a shell would report it.
func (s unitState) exitCode() int {
	status := s.number("ExecMainStatus")
	switch {
	case s.killed(): // status is the number of the signal
		return 128 + status
	case status == 0 && s["Result"] != "success": // for example, a missing environment file
		return 1
	}
	return status
}
