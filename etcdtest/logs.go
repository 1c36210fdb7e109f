package etcdtest

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// shownLines is how much of a server's log a failed test shows.
const shownLines = 40

// showLogs prints the last log lines of the servers that exited with an error. If there are none,
// it uses the server started last, usually the joiner. [Server.Log] returns more.
func (c *Cluster) showLogs(servers []*Server) {
	c.tb.Helper()
	if len(servers) == 0 {
		return
	}
	shown := relevantServers(servers)
	var others []string
	for _, s := range servers {
		switch {
		case s.lastStart().IsZero():
		case slices.Contains(shown, s):
			c.tb.Logf("etcdtest: the last log lines of %s (%s):\n%s", s.Name, s.describe(), s.log.lastLines(shownLines))
		default:
			others = append(others, s.Name)
		}
	}
	if len(others) > 0 {
		c.tb.Logf("etcdtest: not shown: the logs of %s", strings.Join(others, ", "))
	}
}

func relevantServers(servers []*Server) []*Server {
	if failed := slices.DeleteFunc(slices.Clone(servers), func(s *Server) bool { return !s.failed() }); len(failed) > 0 {
		return failed
	}
	return []*Server{slices.MaxFunc(servers, func(a, b *Server) int { return a.lastStart().Compare(b.lastStart()) })}
}

// failed reports whether the server exited with an error other than SIGKILL or SIGTERM.
func (s *Server) failed() bool {
	code, err := s.exitStatus()
	return err != nil && code != 128+int(syscall.SIGKILL) && code != 128+int(syscall.SIGTERM)
}

// exitReasonPattern matches the reason for an exit: a panic, an invalid flag, or the error field
// of a JSON log line (since 3.5).
var exitReasonPattern = regexp.MustCompile(`(?m)^(panic: .*|flag .*|invalid value .*)|"error":("(?:[^"\\]|\\.)*")`)

// exitReason returns the last error or panic message in a log, or "".
func exitReason(log string) string {
	all := exitReasonPattern.FindAllStringSubmatch(log, -1)
	if len(all) == 0 {
		return ""
	}
	message := strings.Join(all[len(all)-1][1:], "") // only one group matches
	if what, panicked := strings.CutPrefix(message, "panic: "); panicked {
		// etcd panics with only the message of its last log line. That line also has the cause.
		for _, line := range linesWith(log, `"level":"panic"`) {
			if strings.Contains(line, `"msg":`+strconv.Quote(what)+`,`) && exitReasonPattern.MatchString(line) {
				return message + ": " + exitReason(line)
			}
		}
	}
	if plain, err := strconv.Unquote(message); err == nil {
		return plain
	}
	return message
}

// lastStart returns the time of the last start, or zero before the first start.
func (s *Server) lastStart() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.started
}

// Log returns the last 256 KiB of the server's log, across all its starts. The lines
// are JSON, except with etcd 3.3 and 3.4.
func (s *Server) Log() string { return s.log.String() }

// LastLines returns up to n lines from the end of the log.
func (s *Server) LastLines(n int) string { return s.log.lastLines(n) }

// LogLines returns the lines of [Server.Log] that contain text, in order.
func (s *Server) LogLines(text string) []string { return linesWith(s.Log(), text) }

// WaitLog waits for a log line that contains text and returns the first one since the server's last
// start. If ctx ends or the server exits first, it returns an error with the last log lines.
func (s *Server) WaitLog(ctx context.Context, text string) (string, error) {
	ctx, cancel := s.contextUntilExit(ctx)
	defer cancel(nil)
	for {
		more, done := s.log.more(), ctx.Err() != nil
		if lines := linesWith(s.log.sinceStart(), text); len(lines) > 0 {
			return lines[0], nil
		}
		if done {
			return "", fmt.Errorf("etcdtest: %s has not logged %q: %w; its last lines:\n%s", s.Name, text, context.Cause(ctx), s.LastLines(linesInError))
		}
		select {
		case <-more:
		case <-ctx.Done():
		}
	}
}

const linesInError = 5
