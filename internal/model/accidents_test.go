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

// scene holds the cluster and the members that an accident can affect.
type scene struct {
	*clustertest.Cluster
	st                    *stage
	leader, another, ours cluster.ID
	url                   string // the joiner's peer URL
}

// accident is a machine failure or a change by another client. If it has an end, that comes after
// 20 seconds.
type accident struct {
	begin, end func(s scene)
	ours       bool // affects the joiner's server
	other      bool // it needs another voter than the leader
	lasts      bool // a machine stays down until it is repaired
	harmless   bool // does not excuse a violation that follows it
}

var accidents = map[string]accident{
	"the leader is killed": {begin: func(s scene) { s.Kill(s.leader) }, end: func(s scene) { s.Restart(s.leader) }},
	"the leader is paused": {begin: func(s scene) { s.Pause(s.leader) }, end: func(s scene) { s.Resume(s.leader) }},
	"the leader is cut":    {begin: func(s scene) { s.CutPeer(s.leader) }, end: func(s scene) { s.HealPeer(s.leader) }},
	"the leader is hidden": {begin: func(s scene) { s.Hide(s.leader, true) }, end: func(s scene) { s.Hide(s.leader, false) }},
	"another voter is cut": {other: true, begin: func(s scene) { s.CutPeer(s.another) }, end: func(s scene) { s.HealPeer(s.another) }},
	"another voter is cut one way": {other: true,
		begin: func(s scene) { s.OneWay(s.another, true); s.Hide(s.another, true) },
		end:   func(s scene) { s.OneWay(s.another, false); s.Hide(s.another, false) }},
	"another voter lags":   {other: true, harmless: true, begin: func(s scene) { s.Lag(s.another, 3) }, end: func(s scene) { s.Lag(s.another, 0) }},
	"leadership moves":     {other: true, begin: func(s scene) { s.SetLeader(s.another) }},
	"connections are lost": {begin: func(s scene) { s.Reconnect() }},
	"everything restarts": {
		begin: func(s scene) {
			for _, m := range s.Members() {
				s.Kill(m.ID)
			}
		},
		end: func(s scene) {
			for _, m := range s.Members() {
				if s.st.intact(m.ID) {
					s.Restart(m.ID)
				}
			}
		}},
	"ours is killed":      {ours: true, begin: func(s scene) { s.Kill(s.ours) }, end: func(s scene) { s.Restart(s.ours) }},
	"ours is paused":      {ours: true, begin: func(s scene) { s.Pause(s.ours) }, end: func(s scene) { s.Resume(s.ours) }},
	"ours is cut":         {ours: true, begin: func(s scene) { s.CutPeer(s.ours) }, end: func(s scene) { s.HealPeer(s.ours) }},
	"ours is cut one way": {ours: true, begin: func(s scene) { s.OneWay(s.ours, true) }, end: func(s scene) { s.OneWay(s.ours, false) }},
	"ours lags":           {ours: true, begin: func(s scene) { s.Lag(s.ours, 5) }, end: func(s scene) { s.Lag(s.ours, 0) }},
	"our disk is lost":    {ours: true, lasts: true, begin: func(s scene) { s.Wipe(s.ours) }},
	"clients write":       {begin: func(s scene) { s.Put(10_000) }},
	"another answers in our place": {ours: true,
		begin: func(s scene) { s.st.usurp(s.ours, s.leader) }, end: func(s scene) { s.st.usurp(s.ours, 0) }},
	"a CORRUPT alarm is on": {harmless: true,
		begin: func(s scene) { s.SetAlarm(s.leader, "CORRUPT") }, end: func(s scene) { s.SetAlarm(s.leader, "") }},
	"a downgrade is under way": {harmless: true,
		begin: func(s scene) { s.Downgrading(true) }, end: func(s scene) { s.Downgrading(false) }},
	"a balancer gives our reads to another": {ours: true, harmless: true,
		begin: func(s scene) { s.st.deceive(s.ours, true) }, end: func(s scene) { s.st.deceive(s.ours, false) }},
	"an operator removes ours":           {ours: true, begin: func(s scene) { s.st.operatorRemoves(s.url) }},
	"an operator adds ours":              {begin: func(s scene) { s.st.operatorAdds(s.url) }},
	"an operator promotes ours":          {ours: true, begin: func(s scene) { s.st.operatorPromotes(s.ours) }},
	"an operator adds a voter":           {begin: func(s scene) { s.st.operatorAddsVoter() }},
	"another voter gets another address": {other: true, begin: func(s scene) { s.st.operatorMoves(s.another) }},
	"an operator takes the slot": {
		begin: func(s scene) { s.st.operatorAdds(squatted) },
		end:   func(s scene) { s.st.operatorRemoves(squatted) }},
	"a web server is at our URL": {
		begin: func(s scene) { s.Serve(s.url, clustertest.Web{Status: http.StatusNotFound}) },
		end:   func(s scene) { s.Serve(s.url, clustertest.Web{}) }},
}

// squatter is a special accident: while it lasts, adding the joiner would make the members exit. It
// is present from the start, because a server that appears between the check and the add is
// undetectable.
const squatter = "a web server that says 403 is at our URL first"

// lasting is the duration of a temporary accident.
const lasting = 20*time.Second + 313*time.Nanosecond

func (st *stage) squat(d time.Duration) {
	if _, listed := st.at(ours[0]); listed { // the members would exit immediately
		return
	}
	st.cluster.Serve(ours[0], clustertest.Web{Status: http.StatusForbidden})
	time.AfterFunc(d, func() { st.cluster.Serve(ours[0], clustertest.Web{}) })
}

// happen starts an accident unless a machine is already down. The library is not responsible for a
// quorum lost to several failures.
func (st *stage) happen(what string) {
	st.mu.Lock()
	s := scene{Cluster: st.cluster, st: st, leader: st.cluster.Leader(), url: ours[0]}
	if ours, listed := st.at(s.url); listed {
		s.ours = ours.ID
	}
	for _, m := range st.cluster.LiveVoters() {
		if m.ID != s.leader && m.ID != s.ours {
			s.another = m.ID
		}
	}
	a := accidents[what]
	skip := st.over || st.down || s.leader == 0 || a.ours && s.ours == 0 || a.other && s.another == 0 || a.lasts && (s.another == 0 || st.needs(s.ours))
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
		time.AfterFunc(lasting, func() {
			a.end(s)
			st.trace("%s no more", what)
			st.mu.Lock()
			defer st.mu.Unlock()
			st.down, st.healed = false, time.Now()
		})
	}
}

// needs reports whether the quorum depends on this member.
func (st *stage) needs(id cluster.ID) bool {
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
	deadly := url == ours[0] && st.hasMishap(squatter)
	data, _ := st.cluster.Host(url).Inspect(context.Background())
	_, member := st.cluster.Member(data.MemberID) // a member with a changed address
	full := slices.ContainsFunc(st.cluster.Members(), func(m cluster.Member) bool { return m.Learner })
	if _, taken := st.at(url); !taken && !full && !deadly && !member && st.cluster.HasQuorum() {
		id := st.cluster.AddRaw(cluster.Member{PeerURLs: []string{url}, Learner: true})
		st.mu.Lock()
		defer st.mu.Unlock()
		st.theirs[id] = true
	}
}

// another is the URL of a voter that an operator adds.
const another = "http://10.0.0.78:2380"

// operatorAddsVoter adds a permanent voter and starts it immediately.
func (st *stage) operatorAddsVoter() {
	if _, taken := st.at(another); taken || !st.cluster.HasQuorum() {
		return
	}
	id := st.cluster.AddRaw(cluster.Member{PeerURLs: []string{another}})
	st.cluster.Restart(id)
	m, _ := st.cluster.Member(id)
	st.mu.Lock()
	defer st.mu.Unlock()
	st.voted[id] = true
	if !slices.ContainsFunc(st.actors, func(a *actor) bool { return a.isAbout(m) }) {
		st.others[id] = m
	}
}

// operatorPromotes promotes a running learner without further checks.
func (st *stage) operatorPromotes(id cluster.ID) {
	if m, _ := st.cluster.Member(id); m.Learner && m.Started() && st.cluster.HostOf(id).Running() {
		st.operates(id, func() { st.cluster.Promoted(id) })
	}
}

// operatorMoves changes a voter's peer URL, as after a move of its machine.
func (st *stage) operatorMoves(id cluster.ID) {
	st.operates(id, func() { st.cluster.Updated(id, fmt.Sprintf("http://10.0.3.%d:2380", id)) })
}

// operates applies an operator's change and records the result as the expected state.
func (st *stage) operates(id cluster.ID, change func()) {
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

// usurp routes all URLs of the joining member to the member by; 0 restores them.
func (st *stage) usurp(id, by cluster.ID) {
	st.deceive(id, by != 0)
	st.cluster.Route(ours[0], by)
	st.cluster.Route(strings.Replace(ours[0], ":2380", ":2379", 1), by)
}

// deceive makes another server respond to a member's requests, except for identity checks.
func (st *stage) deceive(id cluster.ID, on bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.usurper = map[cluster.ID]bool{id: on}
}

func (st *stage) usurped(id cluster.ID) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.usurper[id]
}
