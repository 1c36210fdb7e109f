package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// A start without data and without a member list could found a new cluster.
func TestJoinWaitsIfClusterBecomesUnreachableBeforeStartedServerHasData(t *testing.T) {
	c := joinCaseWith()
	c.Snapshot, c.ReadErr = cluster.Snapshot{}, errRefused
	c.Entry, c.Data = launched(joinerID), dataDirs["empty"]
	assert.Equal(t, decide.DoWait, decide.Joining(c).Do)
}

func TestRejoinKeepsVoterWithLostLogIfCallHasRemovedItsOwnMemberBefore(t *testing.T) {
	for name, tc := range map[string]struct {
		removed []cluster.ID
		want    want
	}{
		"another member":               {[]cluster.ID{4}, remove},
		"its own member":               {[]cluster.ID{77}, refuses(reason.ErrNotLive)},
		"its own member, then another": {[]cluster.ID{77, 4}, refuses(reason.ErrNotLive)},
	} {
		c := caseOf(joiner(provenDead), cluster.DataInfo{})
		c.Policy.Rejoin, c.Entry.ID = true, 77
		for _, id := range tc.removed {
			c.RecordRemove(id, now, nil)
			c.RecordList(c.Snapshot, c.PeerURLs)
		}
		outdatedDisk(&c)
		assert.NoError(t, tc.want.differs(joining(c, decide.Learning{})), name)
	}
}

func TestJoinWithoutQuorumStartsVoterOnItsData(t *testing.T) {
	for name, tc := range map[string]struct {
		members []cluster.Seen
		change  func(*decide.Case)
	}{
		"a remove is unconfirmed": {[]cluster.Seen{seen(1), *joiner(unreachable)},
			func(c *decide.Case) { c.Remove = decide.RemoveRequest{ID: 77, Outcome: decide.Pending} }},
		"an earlier entry has the same peer URL": {[]cluster.Seen{seen(1), seen(4, unreachable, at(joinerURL)), *joiner(unreachable)},
			func(*decide.Case) {}},
		"it has moved to the peer URL of an unstarted learner": {
			[]cluster.Seen{seen(1), seen(4, aLearner, neverRan, at(joinerURL)), *joiner(unreachable, at("http://10.0.0.8:2380"))},
			func(c *decide.Case) { c.Policy.UpdateAddress = true }},
	} {
		c := joinCaseWith()
		c.Snapshot, c.Data = snapshot(tc.members...), dataOf(joinerID)
		noQuorumAnd(tc.change)(&c)
		act := decide.Joining(c)
		assert.NoError(t, start.differs(act), name)
		assert.Equal(t, joinerID, act.Member.ID, name)
	}
}

func TestExitWithoutOutputIsRetriedIfMemberListChanged(t *testing.T) {
	c := joinCaseWith(*joiner(aLearner, neverRan))
	c.Entry, c.InitialCluster, c.Progress.Phase = launched(joinerID), "a,b,c", cluster.NotStarted
	c.Entry.Server.InitialCluster, c.Entry.Server.Exit = "a,b", &cluster.ExitError{Code: 1}
	assert.Equal(t, decide.DoStart, decide.Joining(c).Do)
}
