package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// severity ranks log lines by how well they explain an exit.
type severity int

const (
	routineLine severity = iota
	plainLine            // not in etcd's log format, for example from a shell
	errorLine
	fatalLine
	crashLine // from the Go runtime or the flag parser
)

// logLine is one line of a server's output.
type logLine struct{ Level, Msg, Error, Panic string }

func parseLogLine(text string) (logLine, severity) {
	var line logLine
	if json.Unmarshal([]byte(text), &line) != nil {
		return logLine{Msg: text}, textSeverity(text)
	}
	switch {
	case line.Level == "fatal", line.Level == "panic":
		return line, fatalLine
	case line.Level == "info", line.Level == "debug", line.rejectsClient():
		return line, routineLine
	case line.Level == "error", line.Error != "":
		return line, errorLine
	}
	return line, routineLine
}

// textSeverity ranks a line that is not JSON. etcd 3.4 marks the level with a letter, as in " E | ".
func textSeverity(text string) severity {
	switch {
	case strings.HasPrefix(text, "panic: "), strings.HasPrefix(text, "fatal error: "), strings.HasPrefix(text, "flag provided but not defined"), strings.HasPrefix(text, "invalid value "):
		return crashLine
	case strings.Contains(text, " C | "):
		return fatalLine
	case strings.Contains(text, " E | "):
		return errorLine
	case text == "", strings.Contains(text, " I | "), strings.HasSuffix(text, "}"): // the output can begin inside a JSON line
		return routineLine
	}
	return plainLine
}

func (l logLine) rejectsClient() bool { return strings.HasPrefix(l.Msg, "rejected connection") }

func (l logLine) String() string {
	if detail := cmp.Or(l.Error, l.Panic); detail != "" {
		return l.Msg + ": " + detail
	}
	return l.Msg
}

// exitCause returns the line that explains an exit: the first panic or fatal line, otherwise the
// last error, otherwise the plain text. Since 3.6, a panic is followed by another without the cause.
func exitCause(output string) string {
	run := lastRun(output)
	if strings.Contains(run, wasRemoved) {
		return wasRemoved
	}
	var cause, outgoingTLS, incomingTLS string
	var plain []string
	worst := errorLine
	for text := range strings.Lines(run) {
		line, rank := parseLogLine(strings.TrimSpace(text))
		if rank == plainLine {
			plain = append(plain, line.Msg)
		} else if rank > worst || rank == errorLine && worst == errorLine {
			cause, worst = line.String(), rank
		}
		if refused := classify.TLSRefused(errors.New(line.Error)); refused && line.rejectsClient() {
			incomingTLS = line.Error
		} else if refused {
			outgoingTLS = line.Error
		}
	}
	if why := cmp.Or(outgoingTLS, incomingTLS); why != "" && strings.Contains(cause, "cluster info") {
		cause += "; before that: " + why // the fatal line omits why no peer responded
	}
	return cmp.Or(cause, strings.Join(plain, "; "))
}

// shortenCause limits text to 300 characters. It keeps the end, where a wrapped error has its cause.
func shortenCause(text string) string {
	const half = 150
	runes := []rune(text)
	if len(runes) <= 2*half {
		return text
	}
	return string(runes[:half-1]) + "…" + string(runes[len(runes)-half:])
}

// cause returns the output that explains the exit. If a signal killed the server, error-level lines are
// ignored, because etcd logs some during every healthy start.
func (e *ExitError) cause() string {
	if killed := e.Code == -1 || e.Code == 137 || e.Code == 143; !killed || e.Removed() {
		return exitCause(e.Output)
	}
	var rest strings.Builder
	for text := range strings.Lines(e.Output) {
		if _, rank := parseLogLine(strings.TrimSpace(text)); rank != errorLine {
			rest.WriteString(text)
		}
	}
	return exitCause(rest.String())
}
