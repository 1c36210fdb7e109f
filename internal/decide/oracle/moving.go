package oracle

import (
	"strconv"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Moving decides how leadership goes to one voter, or, where that is 0, from the one
// that led first to the best of the others.
func Moving(c Case, to, from cluster.ID) Act {
	s := c.Snapshot
	target, found := s.ByID(to)
	switch {
	case s.NoQuorum, s.Leader == 0:
		return WaitFor(cluster.Member{}, noQuorum(c, "nobody leads"))
	case to == 0 && s.Leader != from:
		led, _ := s.ByID(s.Leader)
		return Act{Do: DoDone, Member: led.Member}
	case to == 0:
		best, ok := successor(c)
		if !ok {
			return WaitFor(cluster.Member{}, reason.Of(reason.ErrNotLive, "no other voter is in contact with the leader"))
		}
		return Act{Do: DoMoveLeader, Member: best.Member, Text: "it has applied most, and of those it votes longest", Chosen: true}
	case !found:
		return Refused(cluster.Member{ID: to}, reason.Of(reason.ErrNoMember, "%s", to))
	case target.Learner:
		return Refused(target.Member, reason.Input("to", strconv.FormatUint(uint64(to), 16), "is a learner: it cannot lead"))
	case s.Leader == to:
		return Act{Do: DoDone, Member: target.Member}
	case !s.InContact(target):
		return WaitFor(target.Member, reason.Of(reason.ErrNotLive, "%s is not in contact with the leader: it would lead nobody", target.Member))
	}
	// While leadership goes over raft takes no proposals, and it goes over only once the other
	// has the whole log.
	if lag, known := s.Lag(target); known && lag > abreast {
		return WaitFor(target.Member, reason.Of(reason.ErrNotLive, "%s is %d entries behind the leader: nobody could write until it has them", target.Member, lag))
	}
	return Act{Do: DoMoveLeader, Member: target.Member, Text: askedTo}
}
