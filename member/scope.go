package member

import (
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/watch"
)

// scope is the state that all parts of an operation share.
type scope struct {
	verb    Verb
	config  Config
	goal    decide.Goal
	journal decide.Journal

	looker *cluster.Looker // reads the member list and the status of each member
	ask    *ask.Cluster    // sends all other requests
	server *watch.Server   // watches the joining server; nil until that is started
	wake   chan struct{}   // ends a pause early
}

// wakeUp ends a pause because a server has begun to respond.
func (s *scope) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// watchServer begins to watch the server of m.
func (s *scope) watchServer(m cluster.Member) {
	s.server.Stop()
	s.server = watch.New(s.looker.Context(), s.ask, s.looker.Target(m), s.config.ReadWithin, s.wakeUp)
}

func (s *scope) unwatchServer() {
	s.server.Stop()
	s.server = nil
}

// forgetEntry drops everything that is known about the operation's member.
func (s *scope) forgetEntry() {
	s.unwatchServer()
	s.journal.Entry = decide.Entry{}
}

// joining reports whether the operation works towards starting or promoting a member.
func (s *scope) joining() bool {
	return !s.journal.InUndo() && !s.verb.removesMember() && s.verb != VerbMoveLeader
}

// newMember describes the member to add.
func (s *scope) newMember() cluster.Member {
	return cluster.Member{Name: s.goal.Name, PeerURLs: s.goal.PeerURLs, Learner: !s.goal.AddsVoter()}
}
