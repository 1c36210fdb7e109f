package manifest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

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
