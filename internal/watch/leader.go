package watch

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/probe"
)

// The shortest intervals between regular requests for metrics. Each costs the leader about 10 ms of CPU, which
// delays its writes while it also sends a snapshot.
const (
	minScrapeInterval     = 50 * time.Millisecond
	catchUpScrapeInterval = 500 * time.Millisecond
)

// leaderView reads the leader's metrics in the background to see whether it can dial the member.
// A promotion waits only if dialling is known to fail.
type leaderView struct {
	target atomic.Pointer[cluster.Target]
	probe  *probe.Probe[cluster.Metrics]
	pace   *pace.Proportional
	next   time.Time // earliest time of the next request
	latest time.Time // time of the latest evaluated response
	dials  Dials

	way             cluster.Way
	receivingSince  time.Time // the leader has received data from the member after this time; zero if not
	failedSnapshots uint64
	sending         bool      // a snapshot is in transit
	unreachedSince  time.Time // zero while the leader is connected
}

func newLeaderView(ctx context.Context, wg *sync.WaitGroup, a *ask.Cluster) *leaderView {
	v := &leaderView{pace: pace.NewProportional(minScrapeInterval, 5*time.Second)}
	v.probe = probe.New(ctx, wg, func() {}, nil, func(ctx context.Context) (cluster.Metrics, error) { return a.Metrics(ctx, *v.target.Load()) })
	return v
}

// observe evaluates the latest response, and makes the next request if that response is older than interval.
func (v *leaderView) observe(s cluster.Snapshot, m cluster.Seen, interval time.Duration) cluster.Way {
	now := time.Now()
	switch response := v.probe.Latest(); {
	case response.At.After(v.latest) && response.Value.ServerID == s.Leader:
		peer := response.Value.Peers[m.ID]
		v.way, v.receivingSince = v.dials.Way(response.At, s.Leader, peer, m.Since), time.Time{}
		if v.dials.Receives() {
			v.receivingSince = v.latest
		}
		v.latest, v.failedSnapshots, v.sending = response.At, peer.Broken, peer.Sending
		if v.unreachedSince = cmp.Or(v.unreachedSince, response.At); !v.dials.Unreached() {
			v.unreachedSince = time.Time{}
		} else if !m.Learner && !v.redialOverdue() {
			v.way = cluster.WayUnproven
		}
	case now.Sub(v.latest) > 15*time.Second: // the last response is too old
		v.way, v.receivingSince, v.sending = cluster.WayUnproven, time.Time{}, false
	}
	if leader, ok := s.ByID(s.Leader); ok && leader.Status.ID != 0 && leader.ID != m.ID && !now.Before(v.next) && now.Sub(v.latest) >= interval {
		v.target.Store(&leader.Target)
		v.next = now.Add(v.pace.NextBackOff())
		v.probe.Request()
	}
	return v.way
}

// unreadable returns why the leader's metrics have never been read, or nil. It ignores the response of
// another server, because servers that are embedded in one process share their metrics.
func (v *leaderView) unreadable() error {
	if last := v.probe.Latest(); last.At.IsZero() && !errors.As(last.Err, new(*cluster.WrongServerError)) {
		return last.Err
	}
	return nil
}

// prefetch requests the metrics that the promotion check will need.
func (v *leaderView) prefetch() {
	if v.target.Load() != nil {
		v.probe.Request()
	}
}

// refresh waits briefly for metrics that are newer than since.
func (v *leaderView) refresh(ctx context.Context, since time.Time, s cluster.Snapshot, within time.Duration) {
	leader, _ := s.ByID(s.Leader)
	response := v.probe.Latest()
	if leader.Status.ID == 0 || since.IsZero() || response.At.After(since) && response.Value.ServerID == s.Leader {
		return
	}
	v.target.Store(&leader.Target)
	await(ctx, v.probe.Request(), within)
}

// redialTime is how long the leader may need to connect to a voter that has restarted or moved.
const redialTime = time.Second

func (v *leaderView) redialOverdue() bool {
	return v.dials.Unreached() && v.latest.Sub(v.unreachedSince) >= redialTime
}

// FinalWay checks once more, at the end of a fast join, whether the leader can dial the member. The
// member has just served a request, so a leader that stays without a connection to it cannot dial it.
func (w *Server) FinalWay(ctx context.Context, s cluster.Snapshot, m cluster.Seen) cluster.Way {
	ctx, cancel := context.WithTimeout(ctx, 2*redialTime+w.readWithin)
	defer cancel()
	v := w.leader
	for v.way == cluster.WayUnproven && ctx.Err() == nil {
		v.refresh(ctx, time.Now(), s, w.readWithin)
		switch v.observe(s, m, minScrapeInterval); {
		case !v.dials.Unreached():
			return v.way
		case v.redialOverdue():
			v.way = cluster.WayBroken
		default:
			await(ctx, nil, redialTime/10)
		}
	}
	return v.way
}
