package model

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// This file lists the facts that a write rests on, and the changes of the cluster that make them false.

const ms = time.Millisecond

// roundTrips are the distances of the caller at which each call is tested.
var roundTrips = []time.Duration{0, 100 * ms}

// A bound is how long a fact may have been false when a write arrives, by the round trip from the caller.
// member/freshness.go states these bounds.
type bound map[time.Duration]time.Duration

var (
	oneCheck   = bound{0: 255 * ms, 100 * ms: 805 * ms}   // ReadWithin
	oneRequest = bound{0: 2050 * ms, 100 * ms: 2500 * ms} // EndpointTimeout
	oneRead    = bound{0: 6050 * ms, 100 * ms: 6500 * ms} // one EndpointTimeout for the status, and two until the next read
)

// premise is a fact that a write about the member m rests on. A stop and an archive count as writes.
type premise struct {
	op    clustertest.Op
	name  string
	bound bound
	holds func(s *stall, m cluster.Member) bool // uses only the true state of the cluster
}

var premises = []premise{
	{clustertest.OpAdd, "the peer URL is free", oneRead, (*stall).urlIsFree},
	{clustertest.OpAdd, "the quorum can spare it", oneRead, func(s *stall, _ cluster.Member) bool { return !s.addsVoter || s.canGrow() }},
	{clustertest.OpUpdate, "the peer URL is free", oneRead, (*stall).urlIsFree},
	{clustertest.OpUpdate, "the original is down", oneRead, func(s *stall, _ cluster.Member) bool { return !s.Host(foreign).Running() }},
	{clustertest.OpPromote, "the quorum can spare it", oneRequest, func(s *stall, _ cluster.Member) bool { return s.canGrow() }},
	{clustertest.OpPromote, "the learner is ready", oneCheck, func(s *stall, m cluster.Member) bool { return s.ready(m.ID) }},
	{clustertest.OpPromote, "the second voter serves clients", oneRead, func(s *stall, m cluster.Member) bool { return m.ID != s.portHangs }},
	{clustertest.OpMoveLeader, "the new leader is ready", oneRead, func(s *stall, m cluster.Member) bool { return s.ready(m.ID) }},
	{clustertest.OpRemove, "the quorum is kept", oneRequest, func(s *stall, m cluster.Member) bool { return s.hasAlive || s.keepsQuorum(m) }},
	// No hook may run under the lock, so the last check omits a voter that only the Alive hook reports.
	{clustertest.OpRemove, "the quorum with a hidden voter is kept", oneRead, func(s *stall, m cluster.Member) bool { return !s.hasAlive || s.keepsQuorum(m) }},
	{clustertest.OpRemove, "it is still a learner", oneRequest, func(s *stall, m cluster.Member) bool { return m.ID != s.promoted }},
	{clustertest.OpRemove, "it does not lead", oneRead, func(s *stall, m cluster.Member) bool { return m.ID != s.Leader() }},
	{clustertest.OpRemove, "it is down", oneRead, func(s *stall, m cluster.Member) bool {
		return m.ID != s.dead || !s.ready(m.ID) || s.replaced()
	}},
	{clustertest.OpRemove, "its successor serves", oneRead, func(s *stall, m cluster.Member) bool {
		return m.ID != s.actor.old || m.ID == s.dead || m.ID == s.own() || s.replaced()
	}},
	{clustertest.OpRemove, "the slot is free", oneRead, func(s *stall, m cluster.Member) bool {
		return m.ID != s.actor.old || m.ID != s.own() || len(s.voters()) == len(s.Members())
	}},
	{clustertest.OpStop, "the other voters serve", oneRequest, func(s *stall, _ cluster.Member) bool { return !s.restarts() || s.othersServe() }},
	{clustertest.OpStop, "the other peer ports are open", oneRead, func(s *stall, _ cluster.Member) bool { return s.oneWay == 0 }},
	{clustertest.OpStop, "the host has no listed member", oneRead, func(s *stall, m cluster.Member) bool { return s.restarts() || s.hostIsFree(m) }},
	{clustertest.OpArchive, "the host has no listed member", oneRead, (*stall).hostIsFree},
}

// changes lists what can happen at the start of a stall.
var changes = map[string]func(s *stall){
	"a voter dies":            func(s *stall) { s.Kill(s.bystander()) },
	"a voter freezes":         func(s *stall) { s.unfit = s.bystander(); s.Pause(s.unfit) },
	"a voter falls behind":    func(s *stall) { s.unfit = s.bystander(); s.Lag(s.unfit, 9000); s.Put(10_000) },
	"the member dies":         func(s *stall) { s.Kill(s.own()) },
	"the member freezes":      func(s *stall) { s.unfit = s.own(); s.Pause(s.unfit) },
	"the member falls behind": func(s *stall) { s.unfit = s.own(); s.Lag(s.unfit, 9000); s.Put(10_000) },
	"the leader changes":      func(s *stall) { s.SetLeader(s.bystander()); s.SetLeader(cmp.Or(s.actor.old, s.own())) },
	"a voter is added":        func(s *stall) { s.AddRaw(cluster.Member{PeerURLs: []string{operatorVoterURL}}) },
	"a learner is added":      func(s *stall) { s.actor.st.operatorAdds(operatorLearnerURL) },
	"a voter is removed":      func(s *stall) { s.Removed(s.bystander()) },
	"the dead member returns": func(s *stall) { s.Restart(s.dead) },
	"the learner is promoted": func(s *stall) {
		if m, _ := s.Member(s.own()); m.Learner {
			s.promoted = m.ID
			s.Promoted(m.ID)
		}
	},
	"the peer port of a voter closes": func(s *stall) {
		if s.restarts() {
			s.oneWay = s.bystander()
			s.OneWay(s.oneWay, true)
		}
	},
	"a server takes the peer URL": func(s *stall) {
		s.urlTaken = s.actor.url != "" && s.own() == 0
		if s.urlTaken {
			s.Serve(s.actor.url, clustertest.Web{Status: http.StatusNotFound})
		}
	},
	"the client port of the second voter hangs": func(s *stall) {
		if len(s.voters()) == 1 {
			s.portHangs = s.own()
			s.Silent(s.portHangs, true)
		}
	},
	"the original of the disk returns": func(s *stall) {
		if s.copied != 0 {
			s.Host(foreign).SwapData(s.actor.host)
			s.Restart(s.copied)
			s.actor.host.SetData(clustertest.ClusterID, s.copied)
		}
	},
	"another call joins this host": func(s *stall) {
		if _, listed := s.actor.st.at(s.hostURL); !listed {
			s.actor.host.Wipe()
			s.Restart(s.AddRaw(cluster.Member{Name: "other", PeerURLs: []string{s.hostURL}}))
		}
	},
}

func (s *stall) restarts() bool { return s.actor.verb.name == "restart" }

// othersServe reports whether there are at least two other voters, and all of them are ready.
func (s *stall) othersServe() bool {
	others := slices.DeleteFunc(s.voters(), func(v cluster.Member) bool { return v.ID == s.own() })
	return len(others) >= 2 && !slices.ContainsFunc(others, func(v cluster.Member) bool { return !s.ready(v.ID) })
}

func (s *stall) urlIsFree(cluster.Member) bool { return !s.urlTaken }

func (s *stall) hostIsFree(cluster.Member) bool {
	data, _ := s.actor.host.Inspect(context.Background())
	_, listed := s.Member(data.MemberID)
	return !listed
}

// keepsQuorum reports whether the quorum survives the removal of m, or is lost anyway.
func (s *stall) keepsQuorum(m cluster.Member) bool {
	return s.hasQuorumWithout(m.ID) || !s.hasQuorumWithout(0)
}

func (s *stall) voters() []cluster.Member {
	return slices.DeleteFunc(s.Members(), func(m cluster.Member) bool { return m.Learner })
}

func (s *stall) canGrow() bool {
	return len(s.voters()) == 1 || len(s.LiveVoters()) > (len(s.voters())+1)/2
}

func (s *stall) hasQuorumWithout(id cluster.ID) bool {
	rest := slices.DeleteFunc(s.voters(), func(v cluster.Member) bool { return v.ID == id })
	return len(slices.DeleteFunc(s.LiveVoters(), func(v cluster.Member) bool { return v.ID == id || v.ID == s.unfit })) > len(rest)/2
}

// own returns the member at the actor's peer URL, or the member that the actor names; 0 if there is none.
func (s *stall) own() cluster.ID {
	m, _ := s.actor.st.at(s.actor.url)
	return cmp.Or(m.ID, s.actor.id)
}

// bystander returns a follower that the operation is not about.
func (s *stall) bystander() (id cluster.ID) {
	for _, m := range s.LiveVoters() {
		if m.ID != s.Leader() && m.ID != s.own() && m.ID != s.actor.old && m.ID != s.dead {
			id = m.ID
		}
	}
	return id
}

func (s *stall) ready(id cluster.ID) bool { return id != s.unfit && s.HostOf(id).Running() }

func (s *stall) replaced() bool {
	m, listed := s.Member(s.own())
	return s.actor.old != 0 && listed && !m.Learner && s.ready(m.ID)
}
