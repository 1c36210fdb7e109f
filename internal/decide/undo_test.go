package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestUndoRemovesOnlyEntryThatBelongsToCall(t *testing.T) {
	const formerID = cluster.ID(7)
	aborted, failed := decide.Cleanup{Cause: decide.Aborted}, decide.Cleanup{Cause: decide.JoinFailed, Member: joinerID}
	alsoVoter := decide.Policy{AlsoVoter: true}
	for name, tc := range map[string]struct {
		cleanup        decide.Cleanup
		policy         decide.Policy
		entries        []cluster.Seen
		saved, removes cluster.ID
	}{
		"Abort, own learner":                 {cleanup: aborted, entries: []cluster.Seen{*joiner(aLearner)}, removes: joinerID},
		"Abort, learner with another name":   {cleanup: aborted, entries: []cluster.Seen{*joiner(aLearner, named("other"))}},
		"Abort, own voter":                   {cleanup: aborted, entries: []cluster.Seen{*joiner()}},
		"AlsoVoter, own voter":               {cleanup: aborted, policy: alsoVoter, entries: []cluster.Seen{*joiner()}, removes: joinerID},
		"AlsoVoter, unstarted voter":         {cleanup: aborted, policy: alsoVoter, entries: []cluster.Seen{*joiner(neverRan)}, removes: joinerID},
		"AlsoVoter, voter with another name": {cleanup: aborted, policy: alsoVoter, entries: []cluster.Seen{*joiner(named("other"))}},
		"AlsoVoter, failed join":             {cleanup: failed, policy: alsoVoter, entries: []cluster.Seen{*joiner()}},
		"AlsoVoter, voter at another address": {cleanup: decide.Cleanup{Cause: decide.Aborted, Member: formerID}, policy: alsoVoter,
			entries: []cluster.Seen{seen(formerID, named(joinerName))}},
		"Abort, saved learner":                 {cleanup: aborted, saved: formerID, entries: []cluster.Seen{seen(formerID, aLearner)}, removes: formerID},
		"Abort, saved learner and own learner": {cleanup: aborted, saved: formerID, entries: []cluster.Seen{seen(formerID, aLearner), *joiner(aLearner)}, removes: joinerID},
		"failed add, saved learner": {cleanup: decide.Cleanup{Cause: decide.JoinFailed, Add: pending("here")}, saved: formerID,
			entries: []cluster.Seen{seen(formerID, neverRan, aLearner)}},
	} {
		c := decide.Case{Snapshot: snapshot(append(voters(3), tc.entries...)...),
			Goal: decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, Policy: withDefaults(tc.policy)}}
		c.Saved.ID = tc.saved
		c.Cleanup = tc.cleanup.After(c)
		var removed cluster.ID
		if act := decide.Undoing(c); act.Do == decide.DoRemove {
			removed = act.Member.ID
		}
		assert.Equal(t, tc.removes, removed, name)
	}
}

// Such a learner blocks all writes, even if it no longer reports its quota.
func TestUndoRemovesLearnerThatHasRunOnlyIfItsQuotaIsTooSmall(t *testing.T) {
	for err, next := range map[error]want{reason.ErrQuota: remove, reason.ErrStalled: done} {
		c := decide.Case{Snapshot: snapshot(append(voters(3), *joiner(aLearner))...)}
		c.Entry = decide.Entry{ID: joinerID, Origin: decide.ThisCall}
		c.Cleanup, _ = c.CleanupAfter(err, c.Policy.OnFailure)
		c.Cleanup.InData = joinerID
		assert.NoError(t, next.differs(decide.Undoing(c)), err)
	}
}
