package decide_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestRemovedHostStaysOutUnlessItsOwnJoinHasGivenMemberUp(t *testing.T) {
	const sealed = cluster.ID(7)
	for name, tc := range map[string]struct {
		change   func(*decide.Case)
		staysOut bool
	}{
		"another client has removed it":   {func(*decide.Case) {}, true},
		"this call has removed it":        {func(c *decide.Case) { c.Rejoined = true }, false},
		"an earlier call has given it up": {func(c *decide.Case) { c.Host.Former.GivenUp = []cluster.ID{sealed} }, false},
		"an earlier call has added its successor": {func(c *decide.Case) {
			c.Snapshot.Members, c.Saved.ID = append(c.Snapshot.Members, *joiner(aLearner, neverRan)), joinerID
		}, false},
	} {
		c := joinCaseWith()
		c.Policy.StaysRemoved, c.Host.Former.Sealed = true, sealed
		tc.change(&c)
		rules := joining(c, decide.Learning{}).Rules
		assert.Equal(t, tc.staysOut, slices.Contains(rules, "another client has removed this host's member"), "%s: %q", name, rules)
	}
}

func TestOnlyThisHostsRemovalInThisClusterCountsAsGivenUp(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*decide.Intent)
		want   cluster.ID
	}{
		"its own removal": {func(*decide.Intent) {}, 7},
		"an add":          {func(n *decide.Intent) { n.Do = decide.DoAddLearner }, 0},
		"another cluster": {func(n *decide.Intent) { n.ClusterID++ }, 0},
		"another host":    {func(n *decide.Intent) { n.Name, n.PeerURLs = "other", []string{"http://10.0.0.8:2380"} }, 0},
	} {
		saved := decide.Intent{Do: decide.DoRemove, Name: joinerName, PeerURLs: []string{joinerURL}, ClusterID: clusterID, MemberID: 7}
		tc.change(&saved)
		assert.Equal(t, tc.want, decide.RemovalIn(saved, snapshot(voters(3)...), joinerName, []string{joinerURL}), name)
	}
}
