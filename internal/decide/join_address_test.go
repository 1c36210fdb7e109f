package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestJoinAdvisesAbortIfOwnLearnerRunsAtAnotherPeerURL(t *testing.T) {
	c := joinCaseWith(*joiner(aLearner, at("https://10.0.0.9:2390")))
	c.Data = cluster.DataInfo{Kind: cluster.DataMember, ClusterID: c.Snapshot.ClusterID, MemberID: joinerID}
	assert.Contains(t, reason.Hint(decide.Joining(c).Why), "call Abort")
}

// Member 8 has moved to this host, and member 7 is still listed with this host's address.
func TestMovedMemberTakesOverListedPeerURLOnlyAfterRespondingThere(t *testing.T) {
	const oldURL, placeholder = "http://10.0.0.8:2380", "http://10.0.0.9:4"
	here := decide.Responders{joinerURL: cluster.ExpectedMember}
	for name, tc := range map[string]struct {
		moved, other []change
		responders   decide.Responders
		exit         *cluster.ExitError
		do           decide.Do
		member       cluster.ID
	}{
		"the other member responds here":     {moved: []change{provenDead}, responders: decide.Responders{joinerURL: cluster.AnotherMember}, do: decide.DoRefuse, member: 7},
		"another server has the old address": {moved: []change{unreachable, leaderContact}, responders: decide.Responders{oldURL: cluster.AnotherMember}, do: decide.DoStart, member: 8},
		"the server fails":                   {moved: []change{unreachable}, exit: &cluster.ExitError{Code: 1}, do: decide.DoRefuse, member: 8},
		"the other is a learner on 3.5.16":   {moved: []change{runs("3.5.16")}, other: []change{aLearner}, responders: here, do: decide.DoRefuse, member: 7},
		"the server responds":                {responders: here, do: decide.DoUpdate, member: 8},
		"the old address is released":        {moved: []change{at(placeholder)}, responders: here, do: decide.DoWait, member: 8},
		"the other host does not react":      {moved: []change{at(placeholder)}, other: []change{provenDead}, responders: here, do: decide.DoUpdate, member: 7},
	} {
		c := joinCaseWith(seen(8, tc.moved...), seen(7, append(tc.other, at(joinerURL))...))
		c.Data, c.Policy.UpdateAddress, c.Responders = dataOf(8), true, tc.responders
		if tc.exit != nil {
			c.Entry, c.Entry.Server.Exit = launched(8), tc.exit
		}
		act := decide.Joining(c)
		assert.Equal(t, tc.do, act.Do, name)
		assert.Equal(t, tc.member, act.Member.ID, name)
	}
}
