package member

import (
	"context"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// This file orders restarts if the cluster offers no lock, as during the NOSPACE alarm. The server that has run for
// longest stops first, and its restart moves it to the end of the queue. No host knows whether another host has called
// Restart, so each voter ahead gets only a limited time to stop.

// headStart is the time that each voter ahead gets to stop.
const headStart = 10 * time.Second

var errOthersTurn = reason.WithHint(
	reason.WithText(reason.ErrQuorumAtRisk, "without the lock, the voters that have run for longer may restart first"),
	"allow 10 seconds for each of them")

// A queuePlace says since when a number of serving voters has been ahead of this host's voter.
type queuePlace struct {
	ahead int
	since time.Time
}

// untilOwnTurn returns how long m must still wait for a stop without the lock.
func (op *operation) untilOwnTurn(ctx context.Context, s cluster.Snapshot, m cluster.Member) time.Duration {
	if ahead := decide.VotersAhead(s, m, op.ask.ProcessStarts(ctx, s)); ahead != op.place.ahead {
		op.place = queuePlace{ahead, time.Now()}
	}
	return time.Until(op.place.since.Add(time.Duration(op.place.ahead) * headStart))
}
