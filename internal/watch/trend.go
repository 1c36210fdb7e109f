package watch

import (
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// Course is the direction of a whole catch-up. It selects the hint at a deadline, and has no effect on a stall.
type Course int

// The courses.
const (
	LagUnknown       Course = iota // the lag was read once at most
	LagFalls                       // more time would help
	LagPersists                    // the lag is constant, or rises
	FirstSnapshot                  // the first snapshot is in transit
	SnapshotRepeated               // a transfer has failed, or was outdated when it ended
)

// lagAt is a lag with the time since the server's start.
type lagAt struct {
	entries uint64
	elapsed time.Duration
}

// trend derives the Course from the progress of each pass.
type trend struct {
	latest              cluster.Progress
	index               uint64 // the highest applied index; 0 before the first lag
	first, lowest, last lagAt

	snapshots     int    // transfers that have begun
	snapshotIndex uint64 // the applied index during the latest transfer
	snapshotBytes int64  // the last known size of its file
}

func (t *trend) observe(p cluster.Progress) {
	t.latest = p
	if p.Index > 0 && p.LeaderIndex > 0 {
		t.observeLag(p)
	}
	if p.Receiving {
		t.observeSnapshot(p)
	}
}

func (t *trend) observeLag(p cluster.Progress) {
	t.last = lagAt{p.Lag(), p.Elapsed}
	if t.index == 0 {
		t.first, t.lowest = t.last, t.last
	}
	if t.last.entries < t.lowest.entries {
		t.lowest = t.last
	}
	t.index = max(t.index, p.Index)
}

// observeSnapshot counts transfers. A change of p.Receiving is no evidence: a failed request for metrics causes
// one too, and a transfer can follow another between two passes.
func (t *trend) observeSnapshot(p cluster.Progress) {
	newFile := p.SnapshotBytes > 0 && p.SnapshotBytes < t.snapshotBytes
	appliedPrevious := t.index > t.snapshotIndex
	if t.snapshots == 0 || newFile || appliedPrevious {
		t.snapshots++
	}
	t.snapshotIndex = t.index
	if p.SnapshotBytes > 0 {
		t.snapshotBytes = p.SnapshotBytes
	}
}

func (t *trend) course() Course {
	switch {
	case t.snapshots > 1 || t.latest.Failed > 0:
		return SnapshotRepeated
	case t.latest.Receiving:
		return FirstSnapshot
	case t.last == t.first:
		return LagUnknown
	case t.lagHasFallen():
		return LagFalls
	}
	return LagPersists
}

// lagHasFallen reports whether the server is gaining on the leader. Under an overload in batches, the lag also
// falls between two batches, but its lowest value stays at the beginning of the wait.
func (t *trend) lagHasFallen() bool {
	noise := uint64(t.latest.Rate) // the entries of one second, because the two indexes are read at different times
	belowStart := t.last.entries+noise < t.first.entries
	lowestIsRecent := t.lowest.elapsed > (t.first.elapsed+t.last.elapsed)/2
	return belowStart && lowestIsRecent && t.latest.LagGrowth == 0
}

// Course returns the direction of the catch-up since this call began to watch the server.
func (w *Server) Course() Course { return w.trend.course() }
