package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// rejoinOfFounder returns a join with Rejoin on a host whose data has always had only one member, the joining one.
func rejoinOfFounder(members ...cluster.Seen) decide.Case {
	c := joinCaseWith()
	c.Snapshot, c.Data = snapshot(members...), dataOf(joinerID)
	c.Policy.Rejoin, c.Policy.CanStop = true, true
	c.History = cluster.DataHistory{Founder: joinerID, Members: []cluster.Member{{ID: joinerID, PeerURLs: []string{joinerURL}}}}
	return c
}

// The data is that of a package's unused cluster. DoArchive calls the stop hook, which would also stop a voter
// that runs on other data.
func TestRejoinArchivesUnusedDataOnlyIfRespondingVoterIsItsServer(t *testing.T) {
	follows := func(leader cluster.ID) change { return func(m *cluster.Seen) { m.Status.Leader = leader } }
	for name, tc := range map[string]struct {
		voter  change
		change func(*decide.Case)
		want   want
	}{
		"the data's server leads its own cluster": {follows(joinerID), func(*decide.Case) {}, archive},
		"former leader, no server on the data":    {follows(joinerID), func(c *decide.Case) { c.History.Locked = false }, refuses(reason.ErrDataLost)},
		"former leader, another server on the data": {follows(joinerID), func(c *decide.Case) {
			c.Data.ClusterID, c.Data.MemberID, c.History.Founder, c.History.Members[0].ID = 0xbad, 77, 77, 77
		}, refuses(reason.ErrForeignData)},
		"follower of this cluster": {follows(1), func(*decide.Case) {}, refuses(reason.ErrDataLost)},
		"leader of this cluster":   {follows(joinerID), func(c *decide.Case) { c.Snapshot.Leader = joinerID }, refuses(reason.ErrDataLost)},
	} {
		c := rejoinOfFounder(seen(1), seen(2), *joiner(tc.voter))
		c.History.NeverUsed, c.History.Locked = true, true
		tc.change(&c)
		assert.NoError(t, tc.want.differs(decide.Joining(c)), name)
	}
}

func TestRejoinKeepsUsedDataOfFounderUnlessItsMemberIsListedInGrownCluster(t *testing.T) {
	grown := append(voters(2), *joiner(provenDead))
	for name, tc := range map[string]struct {
		members []cluster.Seen
		change  func(*decide.Case)
		want    want
	}{
		"the cluster has grown without this data": {members: grown, want: archive},
		"the data has another cluster ID": {members: grown, change: func(c *decide.Case) { c.Data.ClusterID = 0xbad },
			want: refuses(reason.ErrForeignData)},
		"the history lacks the listed peer URL": {members: []cluster.Seen{*joiner(unreachable)},
			change: noQuorumAnd(func(c *decide.Case) { c.History.Members[0].PeerURLs = nil }), want: start},
		"the other member has not started": {members: []cluster.Seen{*joiner(unreachable), seen(4, aLearner, neverRan)},
			change: noQuorum, want: start},
	} {
		c := rejoinOfFounder(tc.members...)
		if tc.change != nil {
			tc.change(&c)
		}
		assert.NoError(t, tc.want.differs(decide.Joining(c)), name)
	}
}

// The data belongs to a voter of another cluster with the same ID. An earlier join has added a learner at its peer URL.
func TestRejoinKeepsDataOfTwinClusterIfNewEntryHasItsPeerURL(t *testing.T) {
	c := caseOf(joiner(aLearner, neverRan), dataOf(77))
	c.Policy.Rejoin, c.Recognition = true, decide.NoneKnown
	c.History = cluster.DataHistory{Founder: 1, Members: []cluster.Member{{ID: 1}, {ID: 77, PeerURLs: []string{joinerURL}}}}
	assert.NoError(t, refuses(reason.ErrForeignData).differs(joining(c, decide.Learning{})))
}
