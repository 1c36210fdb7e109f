package ask

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/version"
)

// divergence records since when the voters' member lists have differed.
type divergence struct {
	since     time.Time
	committed uint64 // the raft index at the first difference
}

// Survey compares the voters' member lists and tries their peer ports.
func (a *Cluster) Survey(ctx context.Context, s cluster.Snapshot) *decide.Survey {
	bounded, cancel := a.limit(ctx)
	defer cancel()
	var v decide.Survey
	var wg sync.WaitGroup
	var lists map[cluster.ID]cluster.List
	var missing error
	wg.Go(func() { lists, missing = a.localLists(bounded, s, 0) })
	wg.Go(func() { v.Downgrading, v.PeerTLS = a.tryPeerPorts(bounded, s) })
	wg.Wait()
	switch v.Diverged = decide.Diverged(lists); {
	case v.Diverged == nil && missing != nil: // a missing list may differ
		v.Diverged = reason.Of(reason.ErrNoList, "not every voter in contact can be asked for its own: %v", missing)
		return &v
	case v.Diverged == nil:
		a.divergence = divergence{}
		return &v
	}
	if a.divergence.since.IsZero() {
		a.divergence = divergence{time.Now(), s.Index}
	}
	// A voter has an old list for as long as it catches up, so that time does not count.
	for _, m := range s.Witnesses() {
		if m.Status.Behind(a.divergence.committed) {
			a.divergence.since = time.Now()
			v.Diverged = fmt.Errorf("%w; %s is catching up", v.Diverged, m.Member)
		}
	}
	v.For = time.Since(a.divergence.since)
	return &v
}

// tryPeerPorts makes the read of the promotion check through the leader. If all voters reject this
// host's TLS, the learner will too, unless the Alive hook replaces the read. On etcd 3.5 the
// response also reveals a downgrade; later releases report that in their status.
func (a *Cluster) tryPeerPorts(ctx context.Context, s cluster.Snapshot) (downgrading bool, tlsErr error) {
	for _, m := range s.Members {
		downgrading = downgrading || m.Status.Downgrading
	}
	leader, ok := s.ByID(s.Leader)
	if !ok {
		return downgrading, nil
	}
	answer, err := a.readPeerPort(ctx, leader)
	if !classify.TLSRefused(err) || a.Reach.Alive != nil {
		return downgrading || err == nil && answer.Downgrading, nil
	}
	for _, m := range s.VotersInContact() {
		if m.ID == s.Leader {
			continue
		}
		if _, other := a.readPeerPort(ctx, m); !classify.TLSRefused(other) {
			return downgrading, nil
		}
	}
	return downgrading, fmt.Errorf("%s: %w", leader.Target, err)
}

// readPeerPort reads through a voter's peer port. On etcd 3.4 that would write to the raft log, so
// the member list is requested instead.
func (a *Cluster) readPeerPort(ctx context.Context, m cluster.Seen) (cluster.ReadAnswer, error) {
	if v, err := version.Parse(m.Status.Version); err == nil && !v.Can(version.ReadThroughPeer) {
		_, err := a.Client.PeerMembers(ctx, m.Target)
		return cluster.ReadAnswer{}, err
	}
	return a.Client.Read(ctx, m.Target)
}
