package ask

import (
	"context"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// This file finds out whether the voters can connect to a voter's peer port. Their gauge etcd_network_active_peers
// can be wrong in both directions until a stream reconnects:
//
//   - A voter sends its messages as single requests while its peer is down. If the peer's address drops packets, such
//     a request fails after the new streams have opened, and marks the peer as disconnected.
//   - A voter that has received a snapshot keeps counting its former connections; see cluster.Peer.Doubtful.
//
// The heartbeats of the streams correct the gauge. A failed dial of this host counts only for a port that this host has
// reached before, because it may lack a route that the voters have.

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
	case p.Unreached(m.ID):
		undialled, known = a.hasNoStream(ctx, witnesses[0])
	case lostPort || len(witnesses) == 1:
		own, _ := s.ByID(m.ID)
		streams := a.streamsTo(ctx, s, own, witnesses)
		undialled, known = streams.showUndialled(lostPort), streams != unreadable || lostPort
	default:
		undialled, known = false, true
	}
	return undialled, known && ctx.Err() == nil
}

// SettleDoubts marks each voter as disconnected for which p has only doubtful reports, if other evidence refutes them.
func (a *Cluster) SettleDoubts(ctx context.Context, s cluster.Snapshot, p decide.VoterPeers) {
	doubted := slices.DeleteFunc(s.VotersInContact(), func(v cluster.Seen) bool { return !p.OnlyDoubtful(v.ID) })
	for _, m := range passing(doubted, func(v cluster.Seen) bool {
		_, reached := a.reachedPorts.Load(v.ID)
		fails, witnesses := a.dialFails(ctx, v), p.Witnesses(s, v.ID)
		worthWatching := fails || len(witnesses) == 1 // the wait for a heartbeat would delay each restart
		return worthWatching && a.streamsTo(ctx, s, v, witnesses).showUndialled(reached && fails)
	}) {
		p.Disconnect(m.ID)
	}
}

// dialFails reports whether the voter's peer port is unusable for this host. A port that rejects this host's
// certificate works, because a correct setting can admit only the peers.
func (a *Cluster) dialFails(ctx context.Context, v cluster.Seen) bool {
	err := a.DialPeerPort(ctx, v)
	return classify.Unreachable(err) || classify.TLSRefused(err) && !classify.ClientCertRejected(err)
}
