package decide

import (
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Unfinished is the replacement that an earlier call on this host has left in Config.State.
type Unfinished struct {
	Old   cluster.ID // the voter that the new member replaces; 0 if there is none
	Entry cluster.ID // the entry that this host was joining, even if another client added it; 0 if unknown
	Path  string     // the file of a ready-made config's State; "" for other States
}

// abandonHint says how to give up the replacement.
func (u Unfinished) abandonHint() string {
	const hint = "if that replacement is obsolete, call Abort to clear the saved state"
	if u.Path == "" {
		return hint
	}
	return hint + " in " + u.Path
}

// UnfinishedIn returns what a saved intent records about a replacement by this host.
func UnfinishedIn(n Intent, s cluster.Snapshot, name string, urls []string) Unfinished {
	if n.None() || n.ClusterID != s.ClusterID || n.ofOtherHost(name, urls) {
		return Unfinished{}
	}
	return Unfinished{Old: n.replaces(), Entry: n.MemberID}
}

// Replaces returns the voter that this host's member replaces, also across calls; 0 if there is none.
// A voter that an earlier call has removed takes precedence, because the caller's ID may be wrong.
func (c Case) Replaces() cluster.ID {
	saved := c.Unfinished.Old
	if !c.Replacement.sawOld() {
		return saved
	}
	old := c.Replacement.Old
	inPlace := !old.Learner && old.ID == c.Replacement.OwnVoter // the old voter has this host's peer URLs
	_, savedListed := c.Snapshot.ByID(saved)
	removedEarlier := saved != 0 && !savedListed
	switch {
	case inPlace:
		return old.ID
	case removedEarlier:
		return saved
	case old.Learner:
		return 0
	}
	return old.ID
}

// LeftToReplace returns the old voter of an earlier call's replacement if it is still listed, and this call is only a
// join; otherwise zero. A member with this host's peer URLs has no successor beside it, so it does not count.
func (c Case) LeftToReplace() cluster.Member {
	old, _ := c.Snapshot.ByID(c.Unfinished.Old)
	if c.Old != 0 || old.ID == c.Entry.ID || peerurl.Overlap(old.PeerURLs, c.PeerURLs) {
		return cluster.Member{}
	}
	return old.Member
}

// RecordAfterJoin returns what Config.State must keep after the successful join of own, and the warning for that. Both are
// zero unless own is the new member of an unfinished replacement. The record omits that this host has added own, so
// that later calls treat it as an established member.
func RecordAfterJoin(c Case, own cluster.Member) (_ Intent, warning error) {
	old := c.LeftToReplace()
	if isSuccessor := c.Unfinished.Entry == own.ID || c.Entry.Newcomer; old.ID == 0 || !isSuccessor {
		return Intent{}, nil
	}
	hint := "repeat the call of Replace or ReplaceByName; to keep both members, delete the saved state"
	if c.Unfinished.Path != "" {
		hint += " in " + c.Unfinished.Path
	}
	record := Intent{Do: DoRemove, Name: c.Name, PeerURLs: c.PeerURLs, ClusterID: c.Snapshot.ClusterID, MemberID: own.ID, Removing: old.ID}
	return record, reason.Advise(fmt.Errorf("the replacement of %s by this host is unfinished, because a join removes no old member", old), hint)
}

// Vacancy says whether a replacement has removed a voter that has no successor yet.
type Vacancy int

// The states of a vacancy.
const (
	NoVacancy     Vacancy = iota
	VacancyUnsure         // the removal was requested, and the member list does not show it yet
	Vacant
)

// Vacancy returns whether the voter of [Case.Replaces] is missing.
func (c Case) Vacancy() Vacancy {
	id := c.Replaces()
	own, _ := c.Snapshot.ByURLs(c.PeerURLs)
	successorJoined := own.Voting() && own.Started() && own.ID != id
	listedDuringCall := id == c.Old && c.Replacement.sawOld()
	switch _, listed := c.Snapshot.ByID(id); {
	case id == 0, successorJoined:
		return NoVacancy
	case listed && c.Remove.ID == id && c.Effect == Changed:
		return VacancyUnsure
	case listed:
		return NoVacancy
	case listedDuringCall && !own.Voting() && len(c.Snapshot.Voters()) >= c.Replacement.Voters: // another host has replaced it
		return NoVacancy
	}
	return Vacant
}
