package model

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// targets holds the cluster and the members that an accident (see below) can affect.
type targets struct {
	*clustertest.Cluster
	st                      *stage
	leader, another, joiner cluster.ID
	url                     string // the joiner's peer URL
}

// accident is a machine failure or a change by another client. If end is set, it is called 20 seconds after
// begin.
type accident struct {
	begin, end func(s targets)
	joiner     bool // affects the joiner's server
	other      bool // requires a voter other than the leader
	lasts      bool // a machine stays down until it is repaired
	harmless   bool // the accident excuses no violation, even directly after it begins
}

var accidents = map[string]accident{
	"the leader is killed":                      {begin: func(s targets) { s.Kill(s.leader) }, end: func(s targets) { s.Restart(s.leader) }},
	"the leader is paused":                      {begin: func(s targets) { s.Pause(s.leader) }, end: func(s targets) { s.Resume(s.leader) }},
	"the leader is disconnected from its peers": {begin: func(s targets) { s.CutPeer(s.leader) }, end: func(s targets) { s.HealPeer(s.leader) }},
	"the leader is hidden from the caller":      {begin: func(s targets) { s.Hide(s.leader, true) }, end: func(s targets) { s.Hide(s.leader, false) }},
	"another voter is partitioned":              {other: true, begin: func(s targets) { s.CutPeer(s.another) }, end: func(s targets) { s.HealPeer(s.another) }},
	"another voter is partitioned one way": {other: true,
		begin: func(s targets) { s.OneWay(s.another, true); s.Hide(s.another, true) },
		end:   func(s targets) { s.OneWay(s.another, false); s.Hide(s.another, false) }},
	"another voter lags":   {other: true, harmless: true, begin: func(s targets) { s.Lag(s.another, 3) }, end: func(s targets) { s.Lag(s.another, 0) }},
	"leadership moves":     {other: true, begin: func(s targets) { s.SetLeader(s.another) }},
	"connections are lost": {begin: func(s targets) { s.Reconnect() }},
	"everything restarts": {
		begin: func(s targets) {
			for _, m := range s.Members() {
				s.Kill(m.ID)
			}
		},
		end: func(s targets) {
			for _, m := range s.Members() {
				if s.st.intact(m.ID) {
					s.Restart(m.ID)
				}
			}
		}},
	"own server is killed":               {joiner: true, begin: func(s targets) { s.Kill(s.joiner) }, end: func(s targets) { s.Restart(s.joiner) }},
	"own server is paused":               {joiner: true, begin: func(s targets) { s.Pause(s.joiner) }, end: func(s targets) { s.Resume(s.joiner) }},
	"own server is disconnected":         {joiner: true, begin: func(s targets) { s.CutPeer(s.joiner) }, end: func(s targets) { s.HealPeer(s.joiner) }},
	"own server is disconnected one way": {joiner: true, begin: func(s targets) { s.OneWay(s.joiner, true) }, end: func(s targets) { s.OneWay(s.joiner, false) }},
	"own server lags":                    {joiner: true, begin: func(s targets) { s.Lag(s.joiner, 5) }, end: func(s targets) { s.Lag(s.joiner, 0) }},
	"own disk is lost":                   {joiner: true, lasts: true, begin: func(s targets) { s.Wipe(s.joiner) }},
	"clients write":                      {begin: func(s targets) { s.Put(10_000) }},
	"another member responds at the joiner's URLs": {joiner: true,
		begin: func(s targets) { s.st.reroute(s.joiner, s.leader) }, end: func(s targets) { s.st.reroute(s.joiner, 0) }},
	"a CORRUPT alarm is on": {harmless: true,
		begin: func(s targets) { s.SetAlarm(s.leader, "CORRUPT") }, end: func(s targets) { s.SetAlarm(s.leader, "") }},
	"a downgrade is under way": {harmless: true,
		begin: func(s targets) { s.Downgrading(true) }, end: func(s targets) { s.Downgrading(false) }},
	"a balancer sends reads to another member": {joiner: true, harmless: true,
		begin: func(s targets) { s.st.setMisrouted(s.joiner, true) }, end: func(s targets) { s.st.setMisrouted(s.joiner, false) }},
	"an operator removes the joiner":     {joiner: true, begin: func(s targets) { s.st.operatorRemoves(s.url) }},
	"an operator adds the joiner":        {begin: func(s targets) { s.st.operatorAdds(s.url) }},
	"an operator promotes the joiner":    {joiner: true, begin: func(s targets) { s.st.operatorPromotes(s.joiner) }},
	"an operator adds a voter":           {begin: func(s targets) { s.st.operatorAddsVoter() }},
	"another voter gets another address": {other: true, begin: func(s targets) { s.st.operatorMoves(s.another) }},
	"an operator takes the learner slot": {
		begin: func(s targets) { s.st.operatorAdds(operatorLearnerURL) },
		end:   func(s targets) { s.st.operatorRemoves(operatorLearnerURL) }},
	reusedEndpoint: {harmless: true,
		begin: func(s targets) {
			s.Stranger("http://10.0.0.99:2380")
			leader, _ := s.Member(s.leader)
			s.OwnEndpoints(append([]string{"http://10.0.0.99:2379"}, leader.ClientURLs...)...)
		},
		end: func(s targets) { s.OwnEndpoints() }},
	"a web server is at the joiner's URL": {
		begin: func(s targets) { s.Serve(s.url, clustertest.Web{Status: http.StatusNotFound}) },
		end:   func(s targets) { s.Serve(s.url, clustertest.Web{}) }},
}

const reusedEndpoint = "another cluster responds at one of the endpoints"

// forbiddingServer is a special accident: a web server returns 403 at the joiner's URL, so adding the joiner
// would make the members exit. The web server runs from the start, because a server that appears between the
// URL check and the add is undetectable.
const forbiddingServer = "a web server returns 403 at the joiner's URL from the start"

// accidentDuration is the duration of a temporary accident.
const accidentDuration = 20*time.Second + 313*time.Nanosecond

func (st *stage) serveForbidden(d time.Duration) {
	if _, listed := st.at(actorURLs[0]); listed { // a 403 from a listed URL would make the members exit at once
		return
	}
	st.cluster.Serve(actorURLs[0], clustertest.Web{Status: http.StatusForbidden})
	time.AfterFunc(d, func() { st.cluster.Serve(actorURLs[0], clustertest.Web{}) })
}

// startAccident starts an accident unless a machine is already down. The library is not responsible
// for a quorum lost to several failures.
func (st *stage) startAccident(what string) {
	st.mu.Lock()
	s := targets{Cluster: st.cluster, st: st, leader: st.cluster.Leader(), url: actorURLs[0]}
	if joiner, listed := st.at(s.url); listed {
		s.joiner = joiner.ID
	}
	for _, m := range st.cluster.LiveVoters() {
		if m.ID != s.leader && m.ID != s.joiner {
			s.another = m.ID
		}
	}
	a := accidents[what]
	skip := st.accidentsOff || st.down || s.leader == 0 || a.joiner && s.joiner == 0 || a.other && s.another == 0 || a.lasts && (s.another == 0 || st.quorumNeeds(s.joiner))
	if !skip {
		st.down = a.lasts || a.end != nil
		if !a.harmless {
			st.accident = time.Now()
		}
		st.count("accident: " + what)
	}
	st.mu.Unlock()
	if skip {
		return
	}
	st.trace("%s", what)
	a.begin(s)
	if a.end != nil {
		time.AfterFunc(accidentDuration, func() {
			a.end(s)
			st.trace("ended: %s", what)
			st.mu.Lock()
			defer st.mu.Unlock()
			st.down, st.healed = false, time.Now()
		})
	}
}

// quorumNeeds reports whether the quorum depends on this member.
func (st *stage) quorumNeeds(id cluster.ID) bool {
	voters, others := 0, 0
	for _, m := range st.cluster.Members() {
		if !m.Learner {
			voters++
		}
	}
	for _, m := range st.cluster.LiveVoters() {
		if m.ID != id {
			others++
		}
	}
	return others <= voters/2
}

// intact reports whether a member's host has its data.
func (st *stage) intact(id cluster.ID) bool {
	host := st.cluster.HostOf(id)
	if host == nil {
		return false
	}
	data, _ := host.Inspect(context.Background())
	return data.Kind == cluster.DataMember && data.MemberID == id
}

// operatorAdds adds a learner as another client would, unless its URL is taken.
func (st *stage) operatorAdds(url string) {
	deadly := url == actorURLs[0] && st.hasFailure(forbiddingServer)
	data, _ := st.cluster.Host(url).Inspect(context.Background())
	_, member := st.cluster.Member(data.MemberID) // true if the host is a member under another address
	full := slices.ContainsFunc(st.cluster.Members(), func(m cluster.Member) bool { return m.Learner })
	if _, taken := st.at(url); !taken && !full && !deadly && !member && st.cluster.HasQuorum() {
		id := st.cluster.AddRaw(cluster.Member{PeerURLs: []string{url}, Learner: true})
		st.mu.Lock()
		defer st.mu.Unlock()
		st.addedByOperator[id] = true
	}
}

// operatorVoterURL is the URL of a voter that an operator adds.
const operatorVoterURL = "http://10.0.0.78:2380"

// operatorAddsVoter adds a permanent voter and starts it immediately.
func (st *stage) operatorAddsVoter() {
	if _, taken := st.at(operatorVoterURL); taken || !st.cluster.HasQuorum() {
		return
	}
	id := st.cluster.AddRaw(cluster.Member{PeerURLs: []string{operatorVoterURL}})
	st.cluster.Restart(id)
	m, _ := st.cluster.Member(id)
	st.mu.Lock()
	defer st.mu.Unlock()
	st.voted[id] = true
	if !slices.ContainsFunc(st.actors, func(a *actor) bool { return a.mayChange(m) }) {
		st.others[id] = m
	}
}

// operatorPromotes promotes a running learner without further checks.
func (st *stage) operatorPromotes(id cluster.ID) {
	if m, _ := st.cluster.Member(id); m.Learner && m.Started() && st.cluster.HostOf(id).Running() {
		st.applyOperatorChange(id, func() { st.cluster.Promoted(id) })
	}
}

// operatorMoves changes a voter's peer URL, as after a move of its machine.
func (st *stage) operatorMoves(id cluster.ID) {
	st.applyOperatorChange(id, func() { st.cluster.Updated(id, fmt.Sprintf("http://10.0.3.%d:2380", id)) })
}

// applyOperatorChange applies an operator's change and records the result as the expected state.
func (st *stage) applyOperatorChange(id cluster.ID, change func()) {
	st.mu.Lock()
	defer st.mu.Unlock()
	change()
	if _, other := st.others[id]; other {
		st.others[id], _ = st.cluster.Member(id)
	}
}

func (st *stage) operatorRemoves(url string) {
	if m, there := st.at(url); there {
		st.mu.Lock()
		delete(st.others, m.ID)
		st.mu.Unlock()
		st.cluster.Removed(m.ID)
	}
}

// reroute routes all URLs of the joining member to the member with the ID by; 0 restores the routes.
func (st *stage) reroute(id, by cluster.ID) {
	st.setMisrouted(id, by != 0)
	st.cluster.Route(actorURLs[0], by)
	st.cluster.Route(strings.Replace(actorURLs[0], ":2380", ":2379", 1), by)
}

// setMisrouted makes another server respond to a member's requests, except for identity checks.
func (st *stage) setMisrouted(id cluster.ID, on bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.misrouted = map[cluster.ID]bool{id: on}
}

func (st *stage) isMisrouted(id cluster.ID) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.misrouted[id]
}
