package clustertest

import (
	"math"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// epsilon is the rounding tolerance for entry counts.
const epsilon = 1e-6

// inContact reports whether p receives messages from the leader.
func (c *Cluster) inContact(p *process) bool {
	if !p.up() || c.now.Before(p.firstContact) || c.leader == 0 || c.node(p.id) == nil || p.alone {
		return false
	}
	if p.id == c.leader {
		return p == c.leading
	}
	return c.leading.up() && c.proc(c.leader) == c.leading && !c.knob(c.leader).cut && !c.knob(p.id).cut
}

// replicateAll runs the replication steps that take no time, and reports whether the state changed.
func (c *Cluster) replicateAll() bool {
	moved := false
	for _, p := range c.servers() {
		if c.replicate(p, 0) {
			moved = true
		}
	}
	return moved
}

// replicate simulates p receiving and applying entries for the given time. It reports whether p
// changed.
func (c *Cluster) replicate(p *process, seconds float64) bool {
	d := p.host.data
	was, wasSnap := d.progress, p.snapState()
	moved := false
	if c.inContact(p) {
		c.countHeartbeats(p, seconds)
		if moved = c.followLeader(p); !p.crashing {
			c.receive(p, seconds)
			c.acknowledge(p)
		}
	}
	switch {
	case p.snap.arriving() && c.transferFailed(p):
		c.failTransfer(p)
	case p.snap != nil:
		c.restore(p)
	default:
		d.applied = toward(d.applied, c.applicable(p), c.knob(p.id).applyRate, seconds)
	}
	return moved || d.progress != was || p.snapState() != wasSnap
}

// followLeader updates p's leader, or makes p panic if it has lost its log. It reports whether p
// changed.
func (c *Cluster) followLeader(p *process) bool {
	n := c.node(p.id)
	if n.match > 0 && p.log() == 0 && !p.crashing {
		c.scheduleExit(p, 2, "panic: tocommit(%d) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?", int(n.match))
		return true
	}
	if p.leader == c.leader {
		return false
	}
	p.leader = c.leader
	p.leaderChanges++
	return true
}

// receive transfers entries or snapshot data from the leader to p for the given time.
func (c *Cluster) receive(p *process, seconds float64) {
	d := p.host.data
	switch {
	case p.id == c.leader:
		d.log = c.last
	case p.snap != nil:
		c.receiveSnapshot(p, seconds)
	default:
		d.log = toward(d.log, c.receivable(p), c.receiveRate(p), seconds)
	}
	d.bytes = math.Max(d.bytes, entryBytes*d.log)
}

// acknowledge reports p's log index to the leader.
func (c *Cluster) acknowledge(p *process) {
	n := c.node(p.id)
	n.match = math.Max(n.match, p.log())
	if p.snap == nil {
		n.acked = math.Max(n.acked, p.log())
	}
}

// receivable returns the highest index that p may receive, given its configured lag.
func (c *Cluster) receivable(p *process) float64 {
	return math.Max(0, c.last-c.knob(p.id).lag)
}

func (c *Cluster) applicable(p *process) float64 {
	return math.Max(0, math.Min(p.log(), c.commit)-c.knob(p.id).applyLag)
}

// receiveRate returns the entries per second that p receives; 0 means unlimited. By default, a new
// server needs Timing.CatchUp for the entries that existed at its start.
func (c *Cluster) receiveRate(p *process) float64 {
	switch k := c.knob(p.id); {
	case k.receiveRate > 0:
		return k.receiveRate
	case p.log() < p.goal-epsilon && c.Timing.CatchUp > 0:
		return p.goal / c.Timing.CatchUp.Seconds()
	}
	return 0
}

// toward increases x by rate*seconds, up to goal. Rate 0 reaches goal immediately.
func toward(x, goal, rate, seconds float64) float64 {
	switch {
	case x >= goal:
		return x
	case rate == 0 || x+rate*seconds >= goal-epsilon:
		return goal
	}
	return x + rate*seconds
}

// replicationWakeups adds the times of p's next replication events to w.
func (c *Cluster) replicationWakeups(p *process, w *wait) {
	switch {
	case p.snap != nil:
		c.snapshotWakeups(p, w)
	case c.inContact(p):
		c.logWakeups(p, w)
	}
	rate := c.knob(p.id).applyRate
	if left := c.applicable(p) - p.host.data.applied; rate > 0 && left > 0 && p.snap == nil {
		w.in(c.now, left/rate)
	}
}

// logWakeups adds to w when p catches up, and when it receives the next proposal, because the
// commit may depend on p.
func (c *Cluster) logWakeups(p *process, w *wait) {
	goal, rate := c.receivable(p), c.receiveRate(p)
	if p.log() >= goal || rate == 0 {
		return
	}
	marks := []float64{goal, p.goal}
	if len(c.props) > 0 {
		marks = append(marks, c.props[0].index)
	}
	for _, m := range marks {
		if m > p.log() && m <= goal {
			w.in(c.now, (m-p.log())/rate)
		}
	}
}

// untilApplied returns how long p needs to apply index at the current rates, or +Inf if it is
// blocked.
func (c *Cluster) untilApplied(p *process, index float64) (seconds float64) {
	d := p.host.data
	if d.applied >= index-epsilon {
		return 0
	}
	if p.snap != nil || index > c.receivable(p) && index > d.log {
		return math.Inf(1)
	}
	if d.log < index-epsilon {
		if !c.inContact(p) {
			return math.Inf(1)
		}
		seconds = (index - d.log) / c.receiveRate(p)
	}
	if k := c.knob(p.id); k.applyRate > 0 {
		seconds = math.Max(seconds, (index-d.applied)/k.applyRate)
	} else if k.applyLag > 0 {
		seconds = math.Inf(1)
	}
	return seconds
}

// applied reports whether p has applied index. Otherwise it adds the expected time to w.
func (c *Cluster) applied(p *process, index float64, w *wait) bool {
	if p.host.data.applied >= index-epsilon {
		return true
	}
	w.in(c.now, c.untilApplied(p, index))
	return false
}

// view is a version of the member list, valid from the given raft index.
type view struct {
	index   float64
	members []cluster.Member
}

// saveView adds the current member list to the history, from which lagging servers respond.
func (c *Cluster) saveView() {
	v := view{c.commit, c.list()}
	if len(c.history) == 0 {
		v.index = 0
	}
	c.history = append(c.history, v)
}

// viewOf returns p's local member list.
func (c *Cluster) viewOf(p *process) []cluster.Member {
	if l := c.knob(p.id).diverged; l != nil {
		return l
	}
	if p.alone {
		return p.self()
	}
	if p.host.data.applied < 1 && p.initial != nil {
		return p.initial
	}
	return c.viewAt(p.host.data.applied)
}

func (c *Cluster) viewAt(index float64) []cluster.Member {
	for i := len(c.history) - 1; i > 0; i-- {
		if c.history[i].index <= index+epsilon {
			return c.history[i].members
		}
	}
	return c.history[0].members
}
