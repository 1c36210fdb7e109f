package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// stage is a schedule while it is played.
type stage struct {
	schedule
	cluster *clustertest.Cluster
	actors  []*actor
	running sync.WaitGroup
	traced  bool

	mu       sync.Mutex
	calm     bool      // nothing goes wrong any more
	over     bool      // no accident begins any more
	down     bool      // some machine is
	accident time.Time // when the last one began
	healed   time.Time // when the last one was over
	usurper  map[cluster.ID]bool
	bad      int // votes given to the dead, when last seen
	taken    int // changes that took the quorum, when last seen
	voted    map[cluster.ID]bool
	others   map[cluster.ID]cluster.Member // those that no actor is about
	theirs   map[cluster.ID]bool           // learners that an operator has added
	result
}

// result is what came of a schedule.
type result struct {
	wrong   []string
	calls   int
	reached map[string]int
	called  []map[string]int // by each actor, while things went wrong
	lines   []string         // the trace, where one was asked for
}

// play plays a schedule, mends everything, and lets everybody call again. A violation
// must not end the bubble, or nobody would learn which schedule it was.
func (s schedule) play(t *testing.T, traced bool) (r result) {
	synctest.Test(t, func(t *testing.T) {
		st := newStage(s, traced)
		st.act(t.Context())
		st.mend()
		st.check()
		for _, a := range st.actors {
			st.checkLeft(a)
		}
		st.again(t.Context())
		st.check()
		st.running.Wait()
		for _, a := range st.actors {
			st.result.called = append(st.result.called, a.calls)
		}
		slices.Sort(st.lines) // two things at one moment have no order
		r = st.result
	})
	return r
}

func newStage(s schedule, traced bool) *stage {
	st := &stage{schedule: s, cluster: begin(s.start), traced: traced, voted: map[cluster.ID]bool{},
		others: map[cluster.ID]cluster.Member{}, usurper: map[cluster.ID]bool{}, theirs: map[cluster.ID]bool{}, result: result{reached: map[string]int{}}}
	for i, name := range s.verbs {
		a := &actor{st: st, index: i, verb: verbNamed(name), url: ours[s.urls[i]], name: fmt.Sprintf("new%d", s.urls[i]), calls: map[string]int{}}
		a.host = st.cluster.Host(a.url)
		switch {
		case a.verb.name == replaces:
			a.old = a.verb.about(st.cluster)
		case a.verb.about != nil:
			a.url, a.id = "", a.verb.about(st.cluster)
			if h := st.cluster.HostOf(a.id); h != nil {
				a.host = h
			}
		}
		st.actors = append(st.actors, a)
		st.count("verb: " + name)
	}
	for _, m := range st.cluster.Members() {
		for _, a := range st.actors {
			if st.cluster.HostOf(m.ID) == a.host {
				a.former = append(a.former, m.ID)
			}
		}
		st.voted[m.ID] = !m.Learner
		displaced := starts[s.start].moved > 0 && m.PeerURLs[0] == ours[0] // it may get a placeholder
		if !displaced && !slices.ContainsFunc(st.actors, func(a *actor) bool { return a.isAbout(m) }) {
			st.others[m.ID] = m
		}
	}
	st.count("start: " + s.start)
	return st
}

// act lets everybody act at once, with all that goes wrong.
func (st *stage) act(ctx context.Context) {
	for _, m := range st.mishaps {
		switch {
		case m.op != "":
		case m.what == squatter:
			st.count("accident: " + squatter)
			st.squat(m.after)
		default:
			time.AfterFunc(m.after, func() { st.happen(m.what) })
		}
	}
	var all sync.WaitGroup
	for i, a := range st.actors {
		time.Sleep(time.Duration(i) * 541 * time.Nanosecond)
		all.Go(func() { a.act(ctx) })
	}
	all.Wait()
}

// mend ends all that goes wrong, and waits for what is late, and what was down. Data that
// is not ours it takes a person to move aside.
func (st *stage) mend() {
	st.mu.Lock()
	st.calm, st.over = true, true
	st.patience, st.dawdle = 5*time.Minute, 0
	st.mu.Unlock()
	st.cluster.ClearFaults()
	wait := 40 * time.Second
	if slices.ContainsFunc(st.mishaps, func(m mishap) bool { return m.what == "minutes late" }) {
		wait += longest
	}
	time.Sleep(wait)
	if starts[st.start].person {
		st.cluster.Host(ours[0]).Wipe()
	}
	for _, m := range st.cluster.Members() {
		st.cluster.Hide(m.ID, false)
		st.cluster.OneWay(m.ID, false)
		if host := st.cluster.HostOf(m.ID); host == st.cluster.Host(foreign) && !m.Started() && host.Running() {
			st.cluster.SetName(m.ID, "late")
			st.cluster.SetClientURLs(m.ID, "http://10.0.2.1:2379")
		}
		_, other := st.others[m.ID]
		switch {
		case other && !m.Learner, st.cluster.HostOf(m.ID) == st.cluster.Host(another): // which ends if the list changes while it starts
			st.cluster.Restart(m.ID)
		case other, m.Learner && !st.joined(m) && !st.cluster.HostOf(m.ID).Running(): // it would hold the slot for ever
			delete(st.others, m.ID)
			st.cluster.Removed(m.ID)
		}
	}
	st.operatorRemoves(squatted)
	if m, listed := st.cluster.Member(3); listed && m.Name == ours0 && st.cluster.HostOf(3) != st.cluster.Host(ours[0]) {
		st.cluster.SetName(3, "m3")
	}
	time.Sleep(10 * time.Second)
}

// joined reports whether anybody joins the member.
func (st *stage) joined(m cluster.Member) bool {
	return slices.ContainsFunc(st.actors, func(a *actor) bool { return a.url == m.PeerURLs[0] && a.verb.joins() })
}

// squatted is where an operator takes the slot; ours0 is the name of the first joiner's server.
const squatted, ours0 = "http://10.0.0.77:2380", "new0"

// again lets everybody call again until all have what they want. Who does so while
// others do can be told to do so once more: a server that was just being started can
// find that the list has changed. What two actors want may not go together, so that in
// the end each has a turn alone.
func (st *stage) again(ctx context.Context) {
	for range 2 {
		var all sync.WaitGroup
		settled := make([]bool, len(st.actors))
		for i, a := range st.actors {
			all.Go(func() { settled[i] = st.once(ctx, a) == nil })
		}
		all.Wait()
		if !slices.Contains(settled, false) {
			return
		}
		time.Sleep(10 * time.Second)
	}
	for _, a := range st.actors {
		if err := st.once(ctx, a); err != nil {
			st.violated("to %s again does not converge: %v; the members are %v", a.verb.name, err, st.cluster.Members())
		}
	}
}

// once is nil if a call brings the actor where it wants to be.
func (st *stage) once(ctx context.Context, a *actor) error {
	_, err := a.live(ctx)
	if a.verb.settled(a, err) || starts[st.start].down && !st.cluster.HasQuorum() {
		return nil
	}
	return fmt.Errorf("%w", cmp.Or(err, errUnsettled))
}

var errUnsettled = errors.New("it says that it is done")

// calling counts a call through cluster.Client, and lets the mishap of any come, if it
// has one.
func (st *stage) calling(p *process, op clustertest.Op) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if !slices.Contains(hooks, op) {
		st.calls++
	}
	if p.spins(op) {
		st.note("%s has asked for %d lists within a second: it spins", p.lane, mostLists)
	}
	if st.calm {
		return
	}
	p.actor.calls[string(op)]++
	for _, m := range st.mishaps {
		if m.op != op || m.actor != p.actor.index || m.nth != p.actor.calls[string(op)] {
			continue
		}
		st.count("fault: " + m.what)
		if m.what == "impostor" {
			p.mu.Lock()
			p.impostures[op] = true
			p.mu.Unlock()
			continue
		}
		st.cluster.FaultNext(op, faults[m.what](p))
	}
}

// count notes that something was reached. The stage is locked, or not yet played.
func (st *stage) count(what string) { st.reached[what]++ }

func (st *stage) trace(format string, args ...any) {
	if !st.traced {
		return
	}
	line := moment(time.Now()) + " " + fmt.Sprintf(format, args...)
	st.mu.Lock()
	defer st.mu.Unlock()
	st.lines = append(st.lines, line)
}

// at is the member with this peer URL.
func (st *stage) at(url string) (cluster.Member, bool) {
	for _, m := range st.cluster.Members() {
		if url != "" && slices.Contains(m.PeerURLs, url) {
			return m, true
		}
	}
	return cluster.Member{}, false
}

// within is ReadWithin.
func (st *stage) within() time.Duration { return 250 * time.Millisecond }

func (st *stage) violated(format string, args ...any) {
	st.trace("VIOLATED: "+format, args...)
	st.mu.Lock()
	defer st.mu.Unlock()
	st.note(format, args...)
}

func (st *stage) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(st.wrong, text) {
		st.wrong = append(st.wrong, text)
	}
}

// reachedBy counts what the library did, and for which reason.
func (st *stage) reachedBy(p *process, e member.Event) {
	st.trace("%s %s: %s", p.lane, e.Kind, e.Text)
	cell := p.actor.cell()
	st.mu.Lock()
	defer st.mu.Unlock()
	if p.actor.verb.joins() {
		st.count("cell: " + cell)
	}
	st.count("act: " + string(e.Kind))
	if e.Err != nil {
		st.count("reason: " + string(member.ReasonOf(e.Err)))
	}
}

// hasMishap reports whether something of this name is to go wrong.
func (s schedule) hasMishap(part string) bool {
	return slices.ContainsFunc(s.mishaps, func(m mishap) bool { return strings.Contains(m.what, part) })
}
