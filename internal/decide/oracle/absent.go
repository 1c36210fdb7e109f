package oracle

import (
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/version"
)

// absent decides for an entry that does not exist.
func absent(c Case, s Strategy) Act {
	if m, listed := c.Snapshot.ByID(c.Started); listed && c.Started != 0 {
		return Refused(m.Member, reason.Advise(reason.Of(reason.ErrAddress, "it is %s", m.Member),
			"somebody has changed them meanwhile: Join again under the URLs that are right"))
	}
	if c.Started != 0 {
		// To add again what somebody removed on purpose would undo an operator.
		if !c.Absent[c.Started].Proven() {
			return prove(c, c.Started)
		}
		if c.Unmet {
			return Refused(cluster.Member{ID: c.Started}, reason.Of(reason.ErrNoMember, "%s", c.Started))
		}
		if c.Unshown {
			return Refused(cluster.Member{ID: c.Started}, reason.Of(reason.ErrNotShown, "the add of member %s", c.Started))
		}
		return Refused(cluster.Member{ID: c.Started}, reason.Of(reason.ErrGone, "member %s is not in the list any more", c.Started))
	}
	gone := reason.Of(reason.ErrRemoved, "it holds member %s, which is not in the list", c.Data.MemberID)
	if c.Data.Kind == cluster.DataMember && !c.Policy.Rejoin {
		return archive(c, cluster.Member{}, gone)
	}
	if err := NewerData(c); err != nil {
		return Refused(cluster.Member{}, err)
	}
	next, hopeless := prospect(c, s)
	if hopeless {
		return next
	}
	if act, taken := nameTaken(c, 0); taken {
		return act
	}
	if act, open := strayed(c); open && next.Do != DoRefuse {
		return act
	}
	holders := c.Snapshot.Learners()
	switch {
	case next.Do == DoRefuse:
		return next
	case c.Data.Kind == cluster.DataMember:
		return archive(c, cluster.Member{}, gone)
	case c.SlotLimit > 0 && len(holders) >= c.SlotLimit:
		return slot(c, holders)
	case c.Unheard && !c.Absent[AtOurURLs].Settled(c.Carried):
		// Etcd drops a change that comes while another is not applied yet, and tells
		// nobody (E§1.4). Or the add is only late: then a second one would take its
		// place, and whose entry comes to be would not be known any more.
		return prove(c, AtOurURLs)
	}
	return next
}

// prospect is how our entry would be added, and whether there is no hope of it:
// nothing is removed or moved aside for a join that cannot be. A quorum at risk
// is not hopeless, for to remove a dead member may mend it.
func prospect(c Case, s Strategy) (next Act, hopeless bool) {
	switch err := preflight(c); {
	case errors.Is(err, version.ErrNoVersion):
		return WaitFor(cluster.Member{}, err), true
	case err != nil:
		return Refused(cluster.Member{}, err), true
	case c.Survey != nil && c.Survey.Diverged != nil && c.Survey.For < settleLists:
		return WaitFor(cluster.Member{}, c.Survey.Diverged), true
	case c.Survey != nil && c.Survey.Diverged != nil:
		return Refused(cluster.Member{}, c.Survey.Diverged), true
	case occupied(c) != nil && !(c.CanStop && ourOwn(c)):
		return busy(c), true
	}
	next = s.Absent(c)
	return next, next.Do == DoWait || next.Do == DoRefuse && !errors.Is(next.Why, reason.ErrQuorumAtRisk)
}

// busy decides where our URLs are somebody's. A server that ends because its member
// was removed may answer for a moment more.
func busy(c Case) Act {
	err := occupied(c)
	if c.Leaving {
		return WaitFor(cluster.Member{}, err)
	}
	return Refused(cluster.Member{}, err)
}

// archive moves data aside that must never be started again, if the caller allows it.
// Either end needs proof that its member is gone.
func archive(c Case, m cluster.Member, why error) Act {
	if err := NewerData(c); err != nil { // before the barriers, which advance the cluster's index
		return Refused(m, err)
	}
	if !c.Absent[c.Data.MemberID].Proven() {
		return prove(c, c.Data.MemberID)
	}
	if !c.Policy.Rejoin {
		return Refused(m, why)
	}
	return Act{Do: DoArchive, Member: m, Text: why.Error()}
}

// nameTaken decides where another entry has our name: etcd merges two entries of
// one name in the initial cluster, and panics where both publish it.
func nameTaken(c Case, ours cluster.ID) (Act, bool) {
	other, ok := c.Snapshot.ByName(c.Name)
	if !ok || other.ID == ours {
		return Act{}, false
	}
	taken := reason.Of(reason.ErrNameTaken, "%s", other.Member)
	if c.Policy.SameName != ReplaceIfDead {
		return Refused(other.Member, taken), true
	}
	return mayRemove(c, other, taken), true
}

// slot decides while other learners fill what the servers allow.
func slot(c Case, holders []cluster.Seen) Act {
	err := &cluster.SlotError{}
	if c.Policy.Slot == EvictStalled {
		err.EvictAfter = c.Policy.EvictAfter
	}
	for _, h := range holders {
		err.Holders = append(err.Holders, holder(c, h))
	}
	switch c.Policy.Slot {
	case SlotFail:
		return Refused(holders[0].Member, err)
	case EvictStalled:
		for _, h := range holders {
			if act := evict(c, h, err); act.Do == DoRemove || act.Do == DoWait {
				return act
			}
		}
	}
	return WaitFor(holders[0].Member, err)
}

func holder(c Case, h cluster.Seen) cluster.Holder {
	lag, known := c.Snapshot.Lag(h)
	return cluster.Holder{Member: h.Member.Shown(), Lag: lag, Lags: known, Seen: c.Snapshot.At.Sub(h.Since)}
}

// evict decides whether a learner that never ran may lose its slot. One that runs, or
// may be about to, keeps it.
func evict(c Case, h cluster.Seen, taken error) Act {
	age := c.Snapshot.At.Sub(h.Since)
	if h.Started() || age < c.Policy.EvictAfter-cluster.DeadAfter {
		return Refused(h.Member, taken)
	}
	act := mayRemove(c, h, taken)
	if act.Do == DoRemove && age < c.Policy.EvictAfter {
		return WaitFor(h.Member, taken)
	}
	return act
}
