package scenario_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/etcdjoin/etcdjoin/member"
)

// This file checks in every scenario that the debug log explains each pause, and names only the starts that take place.

// debugLog is a slog.Handler that keeps the actions and waits of one process.
type debugLog struct {
	slog.Handler // nil, because the library adds no attributes or groups to its logger

	mu       sync.Mutex
	actions  []string          // the values of "do"
	wait     map[string]string // the attributes of the last "wait begins"
	inWait   bool              // that record is the last one
	repeated []string          // the waits that were logged twice in a row
	starts   int               // the calls of the Start hook
}

func (*debugLog) Enabled(context.Context, slog.Level) bool { return true }

func (l *debugLog) Handle(_ context.Context, r slog.Record) error {
	attrs := map[string]string{}
	r.Attrs(func(a slog.Attr) bool { attrs[a.Key] = a.Value.String(); return true })
	delete(attrs, "deadlineIn") // it would distinguish the records of one wait
	l.mu.Lock()
	defer l.mu.Unlock()
	switch r.Message {
	case "etcdjoin: decided":
		l.actions, l.inWait = append(l.actions, attrs["do"]), false
	case "etcdjoin: wait begins":
		if l.inWait && maps.Equal(attrs, l.wait) {
			l.repeated = append(l.repeated, attrs["text"])
		}
		l.wait, l.inWait = attrs, true
	}
	return nil
}

func (p *process) violated(format string, args ...any) {
	p.s.violations = append(p.s.violations, fmt.Sprintf(format, args...))
}

// explains reports whether the last wait in the log has a text, a limit, and the reason of a pause.
func (l *debugLog) explains(why error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.wait["text"] != "" && l.wait["limit"] != "" && l.wait["reason"] == string(member.ReasonOf(why))
}

// checkPause requires that the log of a running process explains a pause. Some scenarios have several such processes.
func (s *script) checkPause(why error) {
	if !slices.ContainsFunc(s.running, func(p *process) bool { return p.log.explains(why) }) {
		s.process.violated("no record explains the pause for %q (%s)", why, member.ReasonOf(why))
	}
}

// checkLog checks the records of a process that has ended.
func (p *process) checkLog() {
	p.s.running = slices.DeleteFunc(p.s.running, func(other *process) bool { return other == p })
	if p.log.repeated != nil {
		p.violated("the log repeats the waits %q", p.log.repeated)
	}
	logged := len(slices.DeleteFunc(slices.Clone(p.log.actions), func(do string) bool { return do != string(member.DoStart) }))
	if p.config.Start != nil && !p.dead.Load() && logged != p.log.starts {
		p.violated("the log has %d starts, but Start was called %d times", logged, p.log.starts)
	}
}
