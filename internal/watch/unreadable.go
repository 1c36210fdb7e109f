package watch

import (
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/errtype"
)

// loadsUnseen reports whether the server is still loading its data, although none of its ports responds to this
// host. That is normal without access to the peer port, because the client port serves only after the catch-up.
//
// The leader must receive data from the server. A paused server also stays connected and keeps its ports open.
func (t *Tracker) loadsUnseen(e Evidence) bool {
	responds := e.Member.Liveness == cluster.Alive || e.Metrics.Live(e.Timeout) || errtype.Has[*cluster.Unready](e.Read.Err)
	if responds || e.Read.Live(e.Timeout) {
		return false
	}
	lacksURL := !e.Member.Started() && errors.Is(e.Read.Err, cluster.ErrUnreachable)
	isBehind := e.Member.Learner && !t.hasReached(cluster.InSync)
	awaitsData := isBehind && (lacksURL || e.PortWaits) && t.mayStillLoad(e)
	return e.LeaderReceives && (e.Sending || awaitsData)
}

// slowestLoad is the lowest expected speed of a catch-up, in bytes per second.
const slowestLoad = 100 << 10

// mayStillLoad reports whether the size of the database can explain the wait so far. Without this limit, a stuck
// proxy in front of the client port would make the wait endless.
func (t *Tracker) mayStillLoad(e Evidence) bool {
	leader, _ := e.Snapshot.ByID(e.Snapshot.Leader)
	return e.Now.Sub(t.began).Seconds() < float64(leader.Status.DBSize)/slowestLoad
}

// observeUnseen restarts the stall time while the server loads its data unseen. Otherwise one missing sample of
// the leader's metrics would end a long wait. Failed snapshots and crash loops still stall.
func (t *Tracker) observeUnseen(e Evidence) {
	if t.loadsUnseen(e) && e.Broken < failureLoop && e.Disconnects < failureLoop {
		t.moved = e.Now
	}
}

// leaderReceives reports whether the leader has received data from the server between its last two samples. A Step
// has only one sample, and compares it with the count in the Memory.
func (w *Server) leaderReceives() bool {
	bytes := w.leader.dials.bytes
	sinceLastStep := w.savedBytes != 0 && bytes > w.savedBytes
	return !w.leader.receivingSince.IsZero() || sinceLastStep
}

// addFailedRead adds the error of a read to the progress of a server that has not responded. A Step needs that,
// because its background read begins without the client URLs, and is cancelled before it times out.
func (w *Server) addFailedRead(p *cluster.Progress, err error) {
	if p.Phase.Responds() {
		return
	}
	if classify.PortWaits(err) {
		w.evidence.PortWaits = true
		*p = w.tracker.Observe(w.evidence)
	}
	if carry.Get(p).Read == carry.NoURL {
		setReadError(p, err)
	}
}
