package faults_test

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/member"
)

// kind is a server fault, with the functions that start and end it.
type kind struct {
	name     string
	do, undo strike
	leader   bool          // the fault affects the leader
	before   bool          // the fault starts before the join
	refuses  error         // the error with which the join must refuse
	within   time.Duration // ReadWithin, if the default is too short during the fault
}

// A strike starts or ends a fault on one server.
type strike func(*episode, *etcdtest.Server)

var kinds = []kind{
	{name: "nothing", do: nothing, undo: nothing},
	{name: "killed", do: running((*etcdtest.Server).Kill), undo: backAgain},
	{name: "stopped", do: running((*etcdtest.Server).Pause), undo: running((*etcdtest.Server).Resume)},
	{name: "the leader is killed", do: running((*etcdtest.Server).Kill), undo: backAgain, leader: true},
	{name: "the leader is stopped", do: running((*etcdtest.Server).Pause), undo: running((*etcdtest.Server).Resume), leader: true},
	{name: "nobody can dial it", do: link((*etcdtest.Link).Refuse), undo: healed},
	{name: "nobody can dial it, packets vanish", do: link((*etcdtest.Link).Drop), undo: healed},
	{name: "its answers vanish", do: link(func(l *etcdtest.Link) { l.SwallowResponses() }), undo: healed},
	{name: "the leader's raft is cut", do: link((*etcdtest.Link).CutRaft), undo: healed, leader: true},
	{name: "cut off both ways", do: cutOff, undo: healed},
	{name: "a line of 200 kbit/s and 200 ms", do: link(slow), undo: healed, within: 2 * time.Second},
	{name: "its URL leads to another member", do: misroute, undo: healed},
	{name: "a web server says 403 there", do: link(forbids), undo: healed, before: true, refuses: member.ErrURLInUse},
	{name: "another member is there", do: misroute, undo: healed, before: true, refuses: member.ErrURLInUse},
}

// ownDisk gives a server a disk that can be filled, if the system supports it.
var ownDisk = func(*testing.T, *etcdtest.Server) {}

func nothing(*episode, *etcdtest.Server) {}

func running(f func(*etcdtest.Server)) strike {
	return func(_ *episode, s *etcdtest.Server) {
		if s.Running() {
			f(s)
		}
	}
}

func link(f func(*etcdtest.Link)) strike {
	return func(_ *episode, s *etcdtest.Server) { f(s.Link()) }
}

func slow(l *etcdtest.Link) {
	l.Throttle(25_000)
	l.Delay(100 * time.Millisecond)
}

func forbids(l *etcdtest.Link) {
	l.Serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
}

// backAgain starts a server that has died, if it has ever run.
func backAgain(_ *episode, s *etcdtest.Server) {
	if _, err := os.Stat(filepath.Join(s.Dir, "member")); err == nil && !s.Running() {
		_ = s.Start("")
	}
}

func healed(e *episode, s *etcdtest.Server) {
	for _, m := range e.all {
		m.Link().Heal()
	}
	backAgain(e, s)
}

// cutOff blocks the incoming and outgoing peer connections of s.
func cutOff(e *episode, s *etcdtest.Server) {
	for _, m := range e.all {
		if m != s {
			m.Link().Cut(etcdtest.OnlyFrom(s))
		}
	}
	s.Link().Refuse()
}

func misroute(e *episode, s *etcdtest.Server) {
	for _, m := range e.members {
		if m != s && m.Running() {
			s.Link().LeadTo(m.PeerURL)
			return
		}
	}
}
