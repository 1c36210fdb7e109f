package watch

import (
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// This file corrects the leader's metrics about a member whose peer URLs, or their addresses, have just changed.
//
// If the old address drops packets, the leader's pending dials to it time out after the update. Each timeout marks
// the member as disconnected, even if all streams to the new address work. That mark can last until a stream
// reconnects (observed on etcd 3.7.5). Only the leader's prober, which the update restarts, gives evidence.

// movedRedialTime replaces redialTime after an update. It covers two reports of the prober.
const movedRedialTime = 2*proberDelay + redialTime

// move holds the leader's first sample after the update.
type move struct {
	leader     cluster.ID
	roundTrips float64 // may include round trips to the old address
}

// correct returns p with only the round trips since the first sample. If there are any, the member counts as connected.
func (m *move) correct(leader cluster.ID, p cluster.Peer) cluster.Peer {
	if m.leader != leader || p.RoundTrips < m.roundTrips { // a restart resets the metrics
		*m = move{leader, p.RoundTrips}
	}
	p.RoundTrips -= m.roundTrips
	p.Active = p.Active || p.RoundTrips > 0
	return p
}

// RecordMove records that the member's peer URLs may lead to a new address. w may be nil.
func (w *Server) RecordMove() {
	if w != nil {
		w.leader.move = new(move)
		w.leader.way = cluster.WayUnproven
	}
}

// redialLimit returns how long the leader may report the member as disconnected without a fault.
func (v *leaderView) redialLimit() time.Duration {
	if v.move != nil {
		return movedRedialTime
	}
	return redialTime
}
