package manifest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
)

// unitExited returns the Exited hook for the unit at unitFile. It runs systemctl show and journalctl
// itself, because a [Runner] returns no output.
func unitExited(unitFile string) func(context.Context) *cluster.ExitError {
	name := filepath.Base(unitFile)
	return func(ctx context.Context) *cluster.ExitError {
		state, err := unitState(ctx, unitFile)
		if err != nil && ctx.Err() == nil {
			hostfile.Warnf(ctx, "cannot check whether etcd has exited: systemctl show %s: %w", name, err)
		}
		if state == nil {
			return nil
		}
		if state.NearsStartTimeout(time.Now()) {
			hostfile.Warn(ctx, errStartTimeout(name, state["TimeoutStartUSec"]))
		}
		if state.Idle() {
			warnOfFailedDependency(ctx, name)
		}
		code, ended, exited := state.Exit(time.Now())
		if !exited {
			return nil
		}
		exit := &cluster.ExitError{Code: code, Ended: ended}
		since := cmp.Or(state.Time("ExecMainStartTimestamp"), exit.Ended).Add(-time.Second)
		// With --since, systemd up to 253 would return the first lines instead of the last.
		entries, err := commandOutput(ctx, "journalctl", "--unit="+name, "--lines=1000", "--output=json", "--all", "--quiet")
		exit.Output = journalText(entriesSince(entries, since))
		if err != nil || exit.Output == "" {
			exit.Output = "systemd reports " + state["Result"] + " for " + name + ", and its journal is empty or unreadable"
		}
		return exit
	}
}

// unitState returns the state of the unit at unitFile; nil if it is unknown, or if systemd has another unit with this name.
func unitState(ctx context.Context, unitFile string) (systemd.State, error) {
	text, err := commandOutput(ctx, "systemctl", "show", "--property="+systemd.StateProperties, "--", filepath.Base(unitFile))
	if state := systemd.ParseState(text); fspath.SameFile(state["FragmentPath"], unitFile) {
		return state, err
	}
	return nil, err
}

// commandOutput returns a command's output, with times in UTC.
func commandOutput(ctx context.Context, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "TZ=UTC", "LC_ALL=C")
	out, err := cmd.Output()
	if ended := interruption(ctx, err); ended != nil {
		return string(out), ended
	}
	return string(out), err
}

func errStartTimeout(unit, limit string) error {
	return reason.Advise(fmt.Errorf("systemd stops %s if etcd is not ready within its start timeout (%s), even during a snapshot", unit, limit),
		"if the start can take longer, set TimeoutStartSec=infinity in a drop-in")
}

// warnOfFailedDependency warns if systemd has given up the last start of an idle unit. That leaves the unit's state
// unchanged, so only the journal shows it.
func warnOfFailedDependency(ctx context.Context, unit string) {
	line, _ := commandOutput(ctx, "journalctl", "--unit="+unit, "--lines=1", "--output=json", "--quiet") // only a hint depends on it
	var last journalEntry
	if json.Unmarshal([]byte(line), &last) == nil && last.dependencyFailed() {
		hostfile.Advise(ctx, fmt.Errorf("%s is stopped, because a unit that it requires has failed", unit), "run systemctl list-dependencies "+unit)
	}
}

const maxLogTail = 64 << 10

// A journalEntry is one line of journalctl --output=json.
type journalEntry struct {
	Message   json.RawMessage `json:"MESSAGE"`
	Priority  string          `json:"PRIORITY"`
	Micros    int64           `json:"__REALTIME_TIMESTAMP,string"`
	Package   string          `json:"PACKAGE"`    // set by etcd's loggers
	JobType   string          `json:"JOB_TYPE"`   // set in systemd's "Starting" and "Failed to start"
	JobResult string          `json:"JOB_RESULT"` // "dependency" if a required unit has failed
	ExitCode  string          `json:"EXIT_CODE"`  // set in systemd's "Main process exited"
	Command   string          `json:"COMMAND"`    // the option whose process exited, such as ExecStartPre
}

// entriesSince returns the lines of journalctl --output=json that follow the last entry before since.
func entriesSince(entries string, since time.Time) string {
	start, end := 0, 0
	for line := range strings.Lines(entries) {
		end += len(line)
		var e journalEntry
		if json.Unmarshal([]byte(line), &e) == nil && e.Micros != 0 && e.Micros < since.UnixMicro() {
			start = end
		}
	}
	return entries[start:]
}

// levelLetters maps the journal's priorities to the levels of etcd 3.4 that can explain an exit.
var levelLetters = map[string]string{"2": "C", "3": "E", "4": "W"}

// journalText returns the end of a unit's journal in the format of etcd's stderr. The default logger
// of 3.4 sends the level to the journal only as a priority, and the level identifies the cause of an exit.
func journalText(entries string) string {
	var out strings.Builder
	for line := range strings.Lines(entries) {
		var e journalEntry
		if json.Unmarshal([]byte(line), &e) != nil || e.isStatusMessage() {
			continue
		}
		text := strings.TrimSpace(e.text())
		if e.Package != "" && !strings.HasPrefix(text, "{") { // zap's JSON has its own level
			at := time.UnixMicro(e.Micros).UTC().Format("2006-01-02 15:04:05.000000")
			text = fmt.Sprintf("%s %s | %s: %s", at, cmp.Or(levelLetters[e.Priority], "I"), e.Package, text)
		}
		out.WriteString(text + "\n")
	}
	return out.String()[max(out.Len()-maxLogTail, 0):]
}

// isStatusMessage reports whether systemd only states that etcd starts or has ended, without a cause.
// The exit of another command, such as ExecStartPre, is a cause, and so is the failure of a required unit.
func (e journalEntry) isStatusMessage() bool {
	etcdExited := e.ExitCode != "" && e.Command == "ExecStart"
	jobStatus := e.JobType != "" && !e.dependencyFailed()
	return jobStatus || etcdExited
}

func (e journalEntry) dependencyFailed() bool { return e.JobResult == "dependency" }

// text returns the message. journalctl prints it as an array of bytes if it has control characters.
func (e journalEntry) text() (text string) {
	var raw []byte
	if json.Unmarshal(e.Message, &text) != nil && json.Unmarshal(e.Message, &raw) == nil {
		return string(raw)
	}
	return text
}
