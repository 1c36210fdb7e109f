package model

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// process is one run of the program that calls the library. A kill discards its hooks and its
// state.
type process struct {
	st     *stage
	actor  *actor
	lane   string // name for traces and random numbers
	dead   atomic.Bool
	looked atomic.Bool // a list was answered since the last add
	tries  atomic.Bool // a write was attempted
	cancel context.CancelFunc

	lastList atomic.Pointer[shown] // the latest linearizable member list

	second time.Time // start of the second in which list requests are counted
	lists  int

	mu         sync.Mutex
	last       map[cluster.ID]read // the last read through each member
	shown      map[cluster.ID]shown
	absence    absence
	hooked     time.Time // when a hook was last called
	sent       []write
	mine       map[cluster.ID]bool // the entries that were returned to its adds
	impostures map[clustertest.Op]bool
}

// read is a successful read.
type read struct {
	asked time.Time
	by    cluster.ID // the member that really responded
}

// shown is the last local member list that a member returned.
type shown struct {
	cluster.List
	at time.Time
}

// absence is a process's evidence of a removal: two barriers a second apart, or a server's
// confirmation.
type absence struct {
	first, last time.Time // of the barriers
	confirmed   bool
}

func (a absence) proven() bool { return a.confirmed || a.last.Sub(a.first) >= time.Second }

func (p *process) recordAbsence(word bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if p.absence.first.IsZero() {
		p.absence.first = now
	}
	p.absence.last, p.absence.confirmed = now, p.absence.confirmed || word
}

// write is a sent write request.
type write struct {
	op clustertest.Op
	id cluster.ID
	at time.Time
}

// begin resets the recorded writes, because an error describes only one library call.
func (p *process) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent = nil
	p.tries.Store(false)
}

// mostLists limits a process's list requests per second. A wait polls every 5 ms at first and then
// slows down; a response can wake it early.
const mostLists = 200

// spins reports whether the process polls without pauses.
func (p *process) spins(op clustertest.Op) bool {
	if op != clustertest.OpList {
		return false
	}
	if time.Since(p.second) > time.Second {
		p.second, p.lists = time.Now(), 0
	}
	p.lists++
	return p.lists == mostLists
}

// repeats reports whether a write is the fourth of its kind in a row within 20 ms. The first
// pauses behind a failure are a few milliseconds, and each is longer than the last.
func (p *process) repeats(op clustertest.Op, id cluster.ID) bool {
	const before = 3
	n := len(p.sent)
	return n >= before && time.Since(p.sent[n-before].at) < 20*time.Millisecond &&
		!slices.ContainsFunc(p.sent[n-before:], func(w write) bool { return w.op != op || w.id != id })
}

// die kills the process.
func (p *process) die() {
	p.dead.Store(true)
	p.cancel()
}

// taken returns the real target of a call, which a fault or accident may redirect to another
// member.
func (p *process) taken(t cluster.Target) cluster.Target {
	p.mu.Lock()
	imposture := len(p.impostures) > 0
	clear(p.impostures)
	p.mu.Unlock()
	if !imposture && !p.st.usurped(t.ID) {
		return t
	}
	for _, m := range p.st.cluster.Members() {
		if m.ID != t.ID && m.Started() {
			return cluster.Target{Member: m, ClusterID: t.ClusterID}
		}
	}
	return t
}

func (p *process) reads(id cluster.ID, r read) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last[id] = r
}

func (p *process) shows(by cluster.ID, l cluster.List) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shown[by] = shown{l, time.Now()}
}

// wasShown reports whether that voter has just listed the member.
func (p *process) wasShown(id, by cluster.ID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.shown[by]
	return time.Since(last.at) < 2*time.Second && lists(last.Members, id)
}

func lists(members []cluster.Member, id cluster.ID) bool {
	return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == id })
}

func (p *process) adds(id cluster.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mine[id] = true
}

// sends checks the invariants for an outgoing write.
func (p *process) sends(op clustertest.Op, id cluster.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.repeats(op, id) {
		p.st.violated("%s repeats %s of %s without a pause", p.lane, op, id)
	}
	p.sent = append(p.sent, write{op, id, time.Now()})
	switch about := p.actor.id; {
	case op == clustertest.OpAdd && !p.looked.Swap(false):
		p.st.violated("%s adds again without a look", p.lane)
	case op == clustertest.OpPromote && about != 0 && about != id:
		p.st.violated("%s is about %s, and gives %s a vote", p.lane, about, id)
	case op == clustertest.OpPromote:
		p.votes(id)
	case op == clustertest.OpRemove:
		if why := p.keeps(id); why != "" {
			p.st.violated("%s removes %s: %s", p.lane, id, why)
		}
	}
}

// votes checks that a promotion directly follows a recent read from the member itself.
func (p *process) votes(id cluster.ID) {
	const way = 4 * slots // there and back
	r, proven := p.last[id]
	switch age := time.Since(r.asked); {
	case !proven:
		p.st.violated("%s gives %s a vote without any read", p.lane, id)
	case age > p.st.within()+way:
		p.st.violated("%s gives %s a vote %s after its proof was asked for", p.lane, id, age)
	case r.by != id:
		p.st.violated("%s gives %s a vote by an answer of %s", p.lane, id, r.by)
	case p.hooked.After(r.asked):
		p.st.violated("%s gives %s a vote, and a hook was between that and the proof", p.lane, id)
	}
}

// keeps returns why this process must keep the entry, or "" if it may remove it.
func (p *process) keeps(id cluster.ID) string {
	a := p.actor
	m, listed := p.st.cluster.Member(id)
	if !listed || a.id == id {
		return ""
	}
	if a.old == id {
		return a.displaces(m)
	}
	host := p.st.cluster.HostOf(id)
	data, _ := host.Inspect(context.Background())
	intact := data.Kind == cluster.DataMember && data.MemberID == id
	panicked := host.Exited(context.Background()) != nil // its log is lost, so every restart panics
	own := slices.Contains(m.PeerURLs, a.url)
	unanswered := slices.ContainsFunc(p.sent, func(w write) bool { return w.op == clustertest.OpAdd }) && len(p.mine) == 0
	switch {
	case a.id != 0:
		return "it is not the one that was meant"
	case !own && host.Running():
		return "it is another's, and lives"
	case !own && a.st.evicts == "":
		return "it is another's"
	case own && !m.Learner && intact && !panicked && !p.justSawLearner(id):
		return "it votes, and has its data"
	case own && m.Learner && (intact && host.Running() || !m.Started() && !panicked) && !strings.HasPrefix(a.verb.name, "abort") && !p.mine[id] && !unanswered && a.st.policy != member.Undo:
		return "it is not this call's own"
	}
	return ""
}

// displaces returns why the old member must still be kept, or "". A live member is kept until the
// new one is promoted, unless they share a name or URL.
func (a *actor) displaces(old cluster.Member) string {
	live := slices.ContainsFunc(a.st.cluster.LiveVoters(), func(m cluster.Member) bool { return m.ID == old.ID })
	inTheWay := slices.Contains(old.PeerURLs, a.url) || old.Name == a.name
	if live && !inTheWay && !votes(a, nil) && a.st.sinceLast() > lasting+5*time.Second {
		return "it lives, and nobody has taken its place"
	}
	return ""
}

// hook calls f if the process is alive. Calling a hook with an ended context is a violation.
func (p *process) hook(ctx context.Context, op clustertest.Op, f func(context.Context) error) error {
	if ctx.Err() != nil && !p.dead.Load() {
		p.st.violated("%s calls %s with a context that has ended", p.lane, op)
	}
	_, err := over(ctx, p, op, 0, "hook", func(ctx context.Context) (struct{}, error) {
		p.mu.Lock()
		p.hooked = time.Now()
		p.mu.Unlock()
		return struct{}{}, f(ctx)
	})
	return err
}

func (p *process) config() member.Config {
	host := p.actor.host
	c := member.Config{
		OnFailure: p.st.policy, Rejoin: true, UpdateAddress: true, Observe: p.observe, DataDir: dir{p}, StallTimeout: 2 * time.Minute,
		Start: func(ctx context.Context, spec member.StartSpec) error {
			return p.hook(ctx, clustertest.OpStart, func(ctx context.Context) error {
				p.st.checkStart(ctx, p, spec)
				return host.Start(ctx, spec)
			})
		},
		Stop: func(ctx context.Context) error {
			return p.hook(ctx, clustertest.OpStop, func(ctx context.Context) error {
				p.st.checkGone(host, "stopped")
				return host.Stop(ctx)
			})
		},
		Exited: func(ctx context.Context) *cluster.ExitError {
			if p.dead.Load() {
				return nil
			}
			return host.Exited(ctx)
		},
		MayPromote: func(ctx context.Context, _ cluster.Member) error {
			return p.hook(ctx, "may-promote", func(context.Context) error {
				time.Sleep(p.st.deliberate)
				return nil
			})
		},
	}
	if strings.Contains(p.st.evicts, "name") {
		c.SameName = member.ReplaceIfDead
	}
	if strings.Contains(p.st.evicts, "slot") {
		c.Slot = member.EvictStalled
	}
	return c
}

// observe handles the events of a live process. It may delay a Promoting event, to test that an
// outdated check does not lead to a promotion.
func (p *process) observe(e member.Event) {
	if p.dead.Load() {
		return
	}
	p.st.check()
	p.st.reachedBy(p, e)
	if e.Kind == member.Promoting {
		time.Sleep(p.st.dawdle)
	}
}

// dir is the data directory of the process's host.
type dir struct{ *process }

func (d dir) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	return over(ctx, d.process, "inspect", 0, "hook", d.actor.host.Inspect)
}

func (d dir) AppliedIndex(ctx context.Context) (uint64, error) { return d.actor.host.AppliedIndex(ctx) }

func (d dir) Archive(ctx context.Context) error {
	return d.hook(ctx, clustertest.OpArchive, func(ctx context.Context) error {
		d.st.checkGone(d.actor.host, "moved aside")
		return d.actor.host.Archive(ctx)
	})
}

// oneLine returns the error's text on one line.
func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", " ") }

// justSawLearner reports whether a list that arrived within the last millisecond showed a learner.
// etcd has no remove that depends on the role, so another client's promotion can still come first.
func (p *process) justSawLearner(id cluster.ID) bool {
	last := p.lastList.Load()
	return last != nil && time.Since(last.at) <= time.Millisecond &&
		slices.ContainsFunc(last.Members, func(m cluster.Member) bool { return m.ID == id && m.Learner })
}
