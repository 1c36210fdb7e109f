package decide

import (
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// newVoterFor is how long after its add or promotion a voter may still be starting. Most learners are
// promoted before their client port responds.
const newVoterFor = 2 * PortDelay

// MayBeStarting reports whether m is a learner or a new voter whose client port has yet to respond. A starting
// server accepts connections there but does not respond, so a refused connection or any other error rules that out.
func MayBeStarting(s cluster.Snapshot, m cluster.Seen) bool {
	awaited := !m.Answered() && (m.Err == nil || classify.IsDeadline(m.Err))
	if !awaited {
		return false
	}
	justPromoted := !m.PromotedAt.IsZero() && s.At.Sub(m.PromotedAt) < newVoterFor
	// The clock of the voter that has added m can be ahead of this host's.
	_, justAdded := entryAgeUpTo(m.Member, s.At.Add(time.Second), newVoterFor)
	return m.Learner || justPromoted || justAdded
}

// startingVoter returns a voter whose connection to the learner is unknown only because its client port has yet to open.
func (f Fitness) startingVoter(s cluster.Snapshot) (voter cluster.Member, found bool) {
	for _, l := range f.Links {
		if m, _ := s.ByID(l.Voter.ID); l.Err != nil && m.Way == cluster.PeerPort && MayBeStarting(s, m) {
			return l.Voter, true
		}
	}
	return noMember, false
}
