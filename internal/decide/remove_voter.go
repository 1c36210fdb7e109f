package decide

import (
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Remaining is the evidence about the voters that remain after the removal of a voter.
type Remaining struct {
	Behind  []cluster.Seen // voters that did not serve a linearizable request; nil if a quorum did
	List    cluster.List   // the member list after those requests
	ListErr error
}

// OthersInContact returns the voters other than m that contribute to the quorum.
func OthersInContact(s cluster.Snapshot, m cluster.Member) []cluster.Seen {
	return slices.DeleteFunc(s.VotersInContact(), func(v cluster.Seen) bool { return v.ID == m.ID })
}

// RemovesVoter reports whether the action must be confirmed by ConfirmRemoval.
func (a Act) RemovesVoter() bool { return a.Do == DoRemove && !a.Member.Learner }

// ConfirmRemoval decides whether the removal of a voter is still safe. The Case can be seconds old,
// because a read of the cluster waits for frozen voters.
func ConfirmRemoval(c Case, removal Act, r Remaining) Act {
	switch m := removal.Member; {
	case r.Behind != nil:
		// All writes would wait for it, for example until a snapshot has arrived.
		return rule("a remaining voter has not caught up", WaitFor(m, behind(c, "removal", r.Behind[0])))
	case r.ListErr != nil:
		// Another client may have removed a voter.
		return rule("the last member list is unavailable", WaitFor(m, reason.Wrap(reason.ErrNoList, r.ListErr)))
	case r.List.ClusterID != c.Snapshot.ClusterID || !sameVoters(c.Snapshot, r.List):
		// The forecast counted other voters.
		return rule("the voters have changed since the decision", WaitFor(m, reason.WithHint(
			reason.Wrapf(reason.ErrQuorumAtRisk, "another client is changing the voters"), "retry when that change has finished")))
	}
	return removal
}

func behind(c Case, change string, v cluster.Seen) error {
	state := "does not serve linearizable requests"
	if lag, _ := c.Snapshot.Lag(v); lag > 0 {
		state = fmt.Sprintf("is %d entries behind the leader", lag)
	}
	return reason.WithHint(reason.Wrapf(reason.ErrQuorumAtRisk, "after the %s, writes would wait for %s, which %s", change, v.Member, state),
		"retry when that voter has caught up")
}

// sameVoters reports whether both have the same voters. It ignores ghosts, because servers can differ in them.
func sameVoters(s cluster.Snapshot, list cluster.List) bool {
	voters := slices.DeleteFunc(s.Voters(), func(m cluster.Seen) bool { return m.Ghost })
	found := 0
	for _, m := range list.Members {
		seen, _ := s.ByID(m.ID)
		if m.Learner || seen.Ghost {
			continue
		}
		if !seen.Voting() {
			return false
		}
		found++
	}
	return found == len(voters)
}

// Lags reports whether the voter's status shows it clearly behind the leader.
func Lags(s cluster.Snapshot, v cluster.Seen) bool {
	lag, _ := s.Lag(v)
	return lag > sameIndex
}
