package oracle

import (
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/version"
)

// Learning is the safe way as a [Strategy]: the member is added without a vote,
// and gets it through the gate.
type Learning struct{}

// Absent adds a learner, if every server that answers knows what that is. A 3.3
// server would add a voter without a word.
func (Learning) Absent(c Case) Act {
	_, err := version.Guard(c.Snapshot.Versions())
	switch {
	case errors.Is(err, version.ErrNoVersion): // never a pass, but one may answer yet
		return WaitFor(cluster.Member{}, err)
	case err != nil:
		return Refused(cluster.Member{}, err)
	case shut(c) != nil:
		return Refused(cluster.Member{}, shut(c))
	}
	return Act{Do: DoAddLearner}
}

// shut is the refusal where no voter's peer port takes our TLS: no read through our
// learner could ever be answered, so it would never get its vote.
func shut(c Case) error {
	if c.Survey == nil || c.Survey.Shut == nil {
		return nil
	}
	return reason.Advise(reason.Because(reason.ErrTLS, c.Survey.Shut), "check ClientConfig.PeerTLS: the voters' peer ports refuse it")
}

// Found adopts a learner, started before or not. A voter that never ran is a
// leftover of the old way: it counts against the quorum for nothing. It is not
// removed where it could not be added again, or answers all the same.
func (s Learning) Found(c Case, ours cluster.Seen) Act {
	switch {
	case ours.Learner && shut(c) != nil:
		return Refused(ours.Member, shut(c))
	case ours.Learner:
		return StartIt(ours.Member, "it is in the list as a learner")
	}
	switch next := s.Absent(c); {
	case next.Do != DoAddLearner:
		return next
	case ours.Liveness == cluster.Alive:
		return stays(ours, reason.Of(reason.ErrVoter, "%s", ours.Member), "it answers")
	case c.Data.Kind == cluster.DataMember && !c.Policy.Rejoin:
		return Refused(ours.Member, reason.Of(reason.ErrRemoved, "it would be once %s, a voter that never ran, is removed to be added as a learner", ours.Member))
	}
	return mayRemove(c, ours, reason.Of(reason.ErrVoter, "%s, a leftover, is to be removed and added as a learner", ours.Member))
}

// Learner promotes it if the gate is open, and waits else. One that is to stay a learner
// is done where it could be promoted for what it has.
func (Learning) Learner(c Case, ours cluster.Seen) Act {
	switch {
	case cramped(c, ours) != nil:
		return Refused(ours.Member, cramped(c, ours))
	case c.Way == cluster.WayBroken && c.Stranger == nil:
		return WaitFor(ours.Member, oneWay(ours))
	case c.Stranger != nil, c.Proof == nil:
		return silent(c, ours)
	}
	enough, next := Gate, DoPromote
	if c.Policy.ReturnAt == CaughtUp {
		enough, next = caughtUp, DoDone
	}
	if err := enough(c, ours); err != nil {
		return Closed(ours.Member, err)
	}
	return Act{Do: next, Member: ours.Member}
}

// Tending is Learning for learners that somebody else has added, and may have left: one
// that does not run is removed, if the policy wants that.
type Tending struct{ Learning }

// Learner promotes it if the gate is open. One that never ran is held against that only
// while no read through it is answered.
func (t Tending) Learner(c Case, ours cluster.Seen) Act {
	if c.Policy.Slot == EvictStalled && c.Proof == nil && c.Stranger == nil {
		if act := evict(c, ours, &cluster.SlotError{Holders: []cluster.Holder{holder(c, ours)}}); act.Do == DoRemove || act.Suspect != 0 {
			return act
		}
	}
	return t.Learning.Learner(c, ours)
}
