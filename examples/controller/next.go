package controller

import (
	"errors"
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// Member is a desired member. Its peer URL identifies it.
type Member struct{ Name, PeerURL string }

func (m Member) in(s cluster.Snapshot) (cluster.Seen, bool) { return s.ByURLs([]string{m.PeerURL}) }

// Action is the kind of a [Step].
type Action string

const (
	Done   Action = "done"
	Wait   Action = "wait"
	Add    Action = "add"
	Remove Action = "remove"
)

// Step is the next change of the member list.
type Step struct {
	Action Action
	New    Member     // the member to add
	Old    cluster.ID // the member to remove
}

// Next returns the next safe step towards the desired members. joining is true if a desired member
// is listed but does not serve yet. The order of the cases matters.
func Next(s cluster.Snapshot, desired []Member, joining bool) Step {
	missing, unwanted := compare(s, desired)
	blocker := slices.IndexFunc(unwanted, func(m cluster.Seen) bool { return m.Learner || !s.InContact(m) })
	switch {
	case len(desired) == 0, s.NoQuorum, s.Leader == 0: // without a leader, every voter seems to be down
		return Step{Action: Wait}
	case blocker >= 0: // etcd allows one learner at a time, and a dead voter blocks adds and promotions
		return Step{Action: Remove, Old: unwanted[blocker].ID}
	case joining:
		return Step{Action: Wait}
	case len(unwanted) > 0 && len(s.Voters()) > len(desired): // a live voter is kept until its successor serves
		follower := slices.IndexFunc(unwanted, func(m cluster.Seen) bool { return m.ID != s.Leader })
		return Step{Action: Remove, Old: unwanted[max(follower, 0)].ID} // the leader is last, so the leadership moves once
	case len(missing) > 0:
		return Step{Action: Add, New: missing[0]}
	}
	return Step{Action: Done}
}

// compare keeps the order of its arguments, so that two controllers choose the same member.
func compare(s cluster.Snapshot, desired []Member) (missing []Member, unwanted []cluster.Seen) {
	unwanted = slices.Clone(s.Members)
	for _, want := range desired {
		if entry, listed := want.in(s); listed {
			unwanted = slices.DeleteFunc(unwanted, func(m cluster.Seen) bool { return m.ID == entry.ID })
		} else {
			missing = append(missing, want)
		}
	}
	return missing, unwanted
}

// MayStop returns nil if any one voter may be stopped now, as in a rolling restart. Read the cluster
// again before each stop, and let only one process stop members.
//
// [cluster.AwaitHealth] is the wrong check: it passes while the cluster tolerates no further failure.
func MayStop(s cluster.Snapshot) error {
	if ailing := s.Ailing(); len(ailing) > 0 { // includes a restarted voter that is still far behind
		return errors.Join(ailing...)
	}
	if s.Margin() < 1 {
		return fmt.Errorf("the quorum needs all %d voters", len(s.Voters()))
	}
	return nil
}
