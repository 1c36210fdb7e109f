package decide

import (
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/internal/revision"
	"github.com/etcdjoin/etcdjoin/internal/trait"
	"github.com/etcdjoin/etcdjoin/version"
)

// Surplus is the evidence that the voter to remove has writes that no other voter has.
type Surplus struct {
	Voter  cluster.Seen
	Others []cluster.Seen   // the other voters that report a revision
	Orders []revision.Order // of Voter, relative to each of Others
}

// MayHaveSurplus reports whether m has a known revision, and no status of the others shows that they have all its revisions.
func MayHaveSurplus(m cluster.Seen, others []cluster.Seen) bool {
	own := RevisionOf(m.Status)
	return own.Known() && !slices.ContainsFunc(others, func(v cluster.Seen) bool { return revision.HasAll(RevisionOf(v.Status), own) })
}

// Outgoing returns the member whose revisions are compared before act; 0 if there is none. That is the member which
// act removes. Before the add of a replacement it is the old voter, because a new member that lacks its writes is never promoted.
func Outgoing(c Case, act Act) cluster.ID {
	if act.Adds() && act.Order == AddFirst {
		return c.Old
	}
	return act.Removal().ID
}

// SeemAhead returns the other voters whose status has a revision that m lacks.
func SeemAhead(s cluster.Snapshot, m cluster.Seen) []cluster.Seen {
	return slices.DeleteFunc(OthersInContact(s, m.Member), func(v cluster.Seen) bool {
		return !revision.Exceeds(RevisionOf(v.Status), RevisionOf(m.Status))
	})
}

// found reports whether the voter has more revisions than all others. If a comparison has no result, the snapshot
// takes its place, and the finding is unconfirmed.
func (s Surplus) found() (found, confirmed bool) {
	confirmed = true
	for i, order := range s.Orders {
		suspected := order == revision.Unknown && revision.Exceeds(RevisionOf(s.Voter.Status), RevisionOf(s.Others[i].Status))
		if order != revision.More && !suspected {
			return false, false
		}
		confirmed = confirmed && !suspected
	}
	return len(s.Orders) > 0, confirmed
}

// givesUpLastCopy reports whether the caller regards the data of a voter with more revisions as wrong.
func (c Case) givesUpLastCopy() bool {
	return slices.Contains(c.Policy.AcceptHazards, trait.LastCopyOfWrites)
}

// KeepLastCopy returns the act, unless it removes the only voter with some writes, or prepares that removal by an add
// or a transfer of the leadership. That voter must stay the leader, because new members copy the leader's database.
func KeepLastCopy(c Case, act Act, s Surplus) Act {
	found, confirmed := s.found()
	if !found {
		return act
	}
	m := s.Voter.Member
	hazard := version.Observed(trait.LastCopyOfWrites, c.Snapshot.ServerVersions(), version.Version{})
	refusal := hazardRefusal(c, hazard, fmt.Sprintf("%s has more revisions than the other voters", m))
	switch {
	case refusal == nil:
		return act
	case !confirmed:
		// A failed request does not refute the difference, and one status does not prove it.
		return rule("the voter seems to have more revisions than all others", WaitFor(m, reason.WithHint(
			reason.Wrapf(reason.ErrDiverged, "%s has reported more revisions than the other voters, and the second comparison has no result", m),
			"compare the voters' keys as in docs/runbook.md before you remove any")))
	}
	// Revisions do not show which side is right, so the caller decides.
	return rule("the voter has more revisions than all others", refuse(m, refusal))
}
