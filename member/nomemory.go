package member

import (
	"context"
	"fmt"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// startsWithoutMemory reports whether do is a start that the previous Step may have made too.
func (r *run) startsWithoutMemory(do Do) bool {
	return do == DoStart && r.kept.At.IsZero() && r.config.Start != nil
}

// alreadyRuns reports whether the server of m identifies itself at this host's peer URL.
// Starting it again could interrupt the transfer of a snapshot.
func (r *run) alreadyRuns(ctx context.Context, c decide.Case, m cluster.Member) bool {
	if c.Blind != nil {
		return false
	}
	bounded, cancel := context.WithTimeout(ctx, r.reach.EndpointTimeout)
	defer cancel()
	who, err := r.client.Who(bounded, r.urls[0], c.Snapshot.ClusterID, m.ID)
	return err == nil && who.Identity == cluster.TheMember
}

// awaitRunning replaces the start of a running server by a wait, and returns when to step
// again. A Step without memory cannot measure how long the cluster has been idle, so it
// nudges every time; see [Nudged].
func (r *run) awaitRunning(ctx context.Context, s cluster.Snapshot, m cluster.Member) (decide.Act, time.Duration) {
	if seen, _ := s.ByID(m.ID); m.Started() && seen.Liveness != cluster.Alive && !s.NoQuorum {
		via, _ := s.Via()
		if _, err := r.barrierAt(ctx, s, via, r.reach.EndpointTimeout); err == nil {
			r.emit(Event{Kind: Nudged, Member: &m, Text: "it does not respond on its client port"})
		}
	}
	return decide.WaitFor(m, reason.Within(reason.ErrNotLive, fmt.Errorf("%s is running, but does not respond to reads yet", m))), silence
}

// pauseAfterStart gives the server time to come up before the next Step, and reports an
// entry that is overdue. That is not an error, because this start may be the first one.
func (r *run) pauseAfterStart(did *StepResult) {
	var age time.Duration
	if m, listed := r.looker.Last.ByID(did.Member.ID); listed && !m.Started() {
		age = max(time.Since(m.Since), decide.EntryAge(m.Member, time.Now()))
	}
	did.After = decide.StartPause(age, r.config.StallTimeout)
	if age >= r.config.StallTimeout {
		overdue := fmt.Errorf("%s was added %s ago, and its server has not come up", did.Member, age.Round(time.Second))
		did.Why = reason.Advise(reason.Within(reason.ErrStalled, overdue), "read the server's log, and pass each Step the Memory of the previous one")
		r.emit(r.waitEvent(did.Member, did.Why))
	}
}
