package decide

import "github.com/etcdjoin/etcdjoin/cluster"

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
