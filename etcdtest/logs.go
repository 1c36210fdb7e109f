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
	shown := concerned(servers)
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

func concerned(servers []*Server) []*Server {
	if gaveUp := slices.DeleteFunc(slices.Clone(servers), func(s *Server) bool { return !s.gaveUp() }); len(gaveUp) > 0 {
		return gaveUp
	}
	return []*Server{slices.MaxFunc(servers, func(a, b *Server) int { return a.lastStart().Compare(b.lastStart()) })}
}

// gaveUp reports whether the server exited with an error other than SIGKILL or SIGTERM.
func (s *Server) gaveUp() bool {
	code, err := s.ending()
	return err != nil && code != 128+int(syscall.SIGKILL) && code != 128+int(syscall.SIGTERM)
}

// exitReasonPattern matches the reason for an exit: a panic, an invalid flag, or the error field
// of a JSON log line (since 3.5).
var exitReasonPattern = regexp.MustCompile(`(?m)^(panic: .*|flag .*|invalid value .*)|"error":("(?:[^"\\]|\\.)*")`)

// lastWords is the last complaint in a log, or "".
func lastWords(log string) string {
	all := exitReasonPattern.FindAllStringSubmatch(log, -1)
	if len(all) == 0 {
		return ""
	}
	said := strings.Join(all[len(all)-1][1:], "") // only one group matches
	if what, panicked := strings.CutPrefix(said, "panic: "); panicked {
		// etcd panics with only the message of its last log line. That line also has the cause.
		for _, line := range linesWith(log, `"level":"panic"`) {
			if strings.Contains(line, `"msg":`+strconv.Quote(what)+`,`) && exitReasonPattern.MatchString(line) {
				return said + ": " + lastWords(line)
			}
		}
	}
	if plain, err := strconv.Unquote(said); err == nil {
		return plain
	}
	return said
}

// lastStart is when the server was started last, zero if it never was.
func (s *Server) lastStart() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.started
}

// Log is the end of what the server has logged over all its starts, 256 KiB at
// most: JSON lines, or plain ones by 3.3 and 3.4.
func (s *Server) Log() string { return s.log.String() }

// LastLines is the end of the log, n lines at most.
func (s *Server) LastLines(n int) string { return s.log.lastLines(n) }

// LogLines are the lines of [Server.Log] that contain text, in order.
func (s *Server) LogLines(text string) []string { return linesWith(s.Log(), text) }

// WaitLog waits for a log line that contains text and returns the first one since the server's last
// start. If ctx ends or the server exits first, it returns an error with the last log lines.
func (s *Server) WaitLog(ctx context.Context, text string) (string, error) {
	ctx, cancel := s.untilItEnds(ctx)
	defer cancel(nil)
	for {
		more, over := s.log.more(), ctx.Err() != nil
		if lines := linesWith(s.log.ofRun(), text); len(lines) > 0 {
			return lines[0], nil
		}
		if over {
			return "", fmt.Errorf("etcdtest: %s has not logged %q: %w; its last lines:\n%s", s.Name, text, context.Cause(ctx), s.LastLines(wordsShown))
		}
		select {
		case <-more:
		case <-ctx.Done():
		}
	}
}

const wordsShown = 5
