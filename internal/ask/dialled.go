package ask

import (
	"context"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/probe"
)

// This file finds out whether the voters can connect to a voter's peer port. Their gauge etcd_network_active_peers
// can be wrong in both directions until a stream reconnects:
//
//   - A voter sends its messages as single requests while its peer is down. If the peer's address drops packets, such
//     a request fails after the new streams have opened, and marks the peer as disconnected.
//   - A voter that has received a snapshot keeps counting its former connections; see cluster.Peer.Doubtful.

// heartbeatsWithin covers two heartbeats of a raft stream, which etcd sends every 1.7 s.
const heartbeatsWithin = 4 * time.Second

// Undialled reports whether no other voter can connect to the peer port of m. known is false if the evidence is missing.
// lostPort says that this host has reached that port earlier, and now fails. Without that, a failure of this host is
// no evidence, because a host may lack a route to its own peer URL.
func (a *Cluster) Undialled(ctx context.Context, s cluster.Snapshot, m cluster.Member, lostPort bool) (undialled, known bool) {
	p := a.VoterPeers(ctx, s, m)
	witnesses := p.Witnesses(s, m.ID)
	switch {
	case !p.Unreached(m.ID) && !p.OnlyDoubtful(m.ID):
		undialled, known = false, len(witnesses) > 0
	case p.Unreached(m.ID) && (len(witnesses) > 1 || lostPort):
		undialled, known = true, true
	case len(witnesses) == 1:
		undialled, known = a.hasNoStream(ctx, witnesses[0])
	default:
		undialled, known = lostPort && slices.Contains(a.closedPeerPorts(ctx, s, m), m.ID), true
	}
	return undialled, known && ctx.Err() == nil
}

// SettleDoubts marks each voter as disconnected for which p has only doubtful reports, if other evidence refutes them.
func (a *Cluster) SettleDoubts(ctx context.Context, s cluster.Snapshot, own cluster.Member, p decide.VoterPeers) {
	doubted := slices.DeleteFunc(s.VotersInContact(), func(v cluster.Seen) bool { return !p.OnlyDoubtful(v.ID) })
	if len(doubted) == 0 {
		return
	}
	closed := a.closedPeerPorts(ctx, s, own)
	for _, v := range doubted {
		undialled := slices.Contains(closed, v.ID)
		if witnesses := p.Witnesses(s, v.ID); !undialled && len(witnesses) == 1 {
			undialled, _ = a.hasNoStream(ctx, witnesses[0])
		}
		if undialled {
			p.Disconnect(v.ID)
		}
	}
}

// closedPeerPorts returns the voters whose peer ports are unusable for this host. It returns nil unless the port of
// another host's voter responds, because this host may lack the access to all peer ports.
func (a *Cluster) closedPeerPorts(ctx context.Context, s cluster.Snapshot, own cluster.Member) (closed []cluster.ID) {
	voters := s.VotersInContact()
	hasAccess := false
	for i, err := range probe.All(voters, func(v cluster.Seen) error { return a.DialPeerPort(ctx, v) }) {
		hasAccess = hasAccess || err == nil && voters[i].ID != own.ID
		if classify.Unreachable(err) || classify.TLSRefused(err) && !classify.ClientCertRejected(err) {
			closed = append(closed, voters[i].ID)
		}
	}
	if !hasAccess {
		return nil
	}
	return closed
}

// hasNoStream reports whether the voter receives no heartbeat on any stream that it has dialled.
// known is false if its metrics are unreadable, or if ctx ends first.
func (a *Cluster) hasNoStream(ctx context.Context, v cluster.Seen) (none, known bool) {
	first, err := a.Metrics(ctx, v.Target)
	if err != nil {
		return false, false
	}
	for began := time.Now(); time.Since(began) < heartbeatsWithin; {
		if !pace.Sleep(ctx, heartbeatsWithin/8) {
			return false, false
		}
		next, err := a.Metrics(ctx, v.Target)
		if err != nil || carry.Get(next) != carry.Get(first) {
			return false, err == nil
		}
	}
	return true, true
}
