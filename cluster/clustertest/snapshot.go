package clustertest

import (
	"math"
	"time"
)

// snapshot is the state of a snapshot transfer to a joining member.
type snapshot struct {
	index     float64 // last index; 0 until the leader takes the snapshot
	bytes     float64
	got       float64
	until     time.Time // end of the restore; zero during the transfer
	after     time.Time // earliest retry after a failed transfer
	stalledAt time.Time // when the transfer stalled; zero while data arrives
}

const (
	entryBytes    = 100
	snapshotPause = 100 * time.Millisecond // delay before a failed transfer is retried
)

func (p *process) snapState() snapshot {
	if p.snap == nil {
		return snapshot{}
	}
	return *p.snap
}

// arriving reports whether the transfer is in progress.
func (s *snapshot) arriving() bool { return s != nil && s.index > 0 && s.until.IsZero() }

// snapshotDelay returns the latest time after a joiner's start at which its snapshot is taken. Its
// publish request is normally committed by then, and so is part of the snapshot.
func (c *Cluster) snapshotDelay() time.Duration { return c.Timing.Publish + 2*c.Timing.Commit }

// receiveSnapshot starts the transfer to p, or advances it by the given time.
func (c *Cluster) receiveSnapshot(p *process, seconds float64) {
	s, d := p.snap, p.host.data
	switch {
	case c.inboundBlocked(p.id): // a snapshot needs a connection from the leader
	case s.index == 0 && c.mayTakeSnapshot(p):
		s.index, s.bytes = c.commit, entryBytes*c.commit
	case s.arriving():
		was := s.got
		s.got = toward(s.got, s.bytes, entryBytes*c.snapshotRate(p), seconds)
		d.bytes += s.got - was
		if s.got >= s.bytes {
			c.finishTransfer(p)
		}
	}
}

func (c *Cluster) mayTakeSnapshot(p *process) bool {
	return (p.published || !c.now.Before(p.started.Add(c.snapshotDelay()))) && !c.now.Before(p.snap.after)
}

// finishTransfer starts to restore a received snapshot, or fails the transfer if BreakSnapshots is
// set.
func (c *Cluster) finishTransfer(p *process) {
	if k := c.knob(p.id); k.breaks != 0 {
		k.breaks = max(k.breaks-1, -1)
		c.failTransfer(p)
		return
	}
	p.host.data.log = p.snap.index
	p.snap.until = c.now.Add(c.restoreTime(p))
}

// transferFailed reports whether the transfer has failed: immediately if the sender has stopped,
// otherwise after readTimeout without data.
func (c *Cluster) transferFailed(p *process) bool {
	s := p.snap
	switch {
	case !p.up():
		return false
	case c.inContact(p):
		s.stalledAt = time.Time{}
		return false
	case s.stalledAt.IsZero():
		s.stalledAt = c.now
		c.after(readTimeout, nil)
	}
	sender := c.leading.open() && c.proc(c.leading.id) == c.leading
	return !sender || !c.now.Before(s.stalledAt.Add(readTimeout))
}

// failTransfer discards the received snapshot data and schedules a new transfer.
func (c *Cluster) failTransfer(p *process) {
	p.failed++
	p.snap = &snapshot{after: c.now.Add(snapshotPause)}
	c.at(p.snap.after, nil)
}

// restore applies the snapshot once the restore time has passed.
func (c *Cluster) restore(p *process) {
	if s := p.snap; !s.until.IsZero() && !c.now.Before(s.until) {
		p.host.data.applied, p.host.data.snapshot = s.index, true
		p.snap, p.restored = nil, s.index
	}
}

func (c *Cluster) snapshotRate(p *process) float64 {
	if rate := c.knob(p.id).receiveRate; rate > 0 {
		return rate
	}
	if c.Timing.CatchUp <= 0 {
		return 0
	}
	return p.snap.index / c.Timing.CatchUp.Seconds()
}

func (c *Cluster) restoreTime(p *process) time.Duration {
	if rate := c.knob(p.id).applyRate; rate > 0 {
		return time.Duration(math.Ceil(p.snap.index / rate * float64(time.Second)))
	}
	return c.Timing.Restore
}

// snapshotWakeups adds to w when the snapshot will be received or restored.
func (c *Cluster) snapshotWakeups(p *process, w *wait) {
	switch s := p.snap; {
	case s.arriving():
		if rate := c.snapshotRate(p); rate > 0 && c.inContact(p) {
			w.in(c.now, (s.bytes-s.got)/rate/entryBytes)
		}
	case s.index > 0:
		w.until(s.until)
	}
}
