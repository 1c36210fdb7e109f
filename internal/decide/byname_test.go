package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func replacingByName(old string, recorded cluster.ID) decide.ByName {
	return decide.ByName{Old: old, Name: joinerName, PeerURLs: []string{joinerURL}, Unfinished: decide.Unfinished{Old: recorded}}
}

func TestByNameFindsOnlyMemberThatCannotBeMistakenForAnother(t *testing.T) {
	for name, tc := range map[string]struct {
		recorded cluster.ID
		others   []cluster.Seen // beside the voters 1 and 2
		want     cluster.ID
		refusal  string
	}{
		"the new member is still a learner":    {others: []cluster.Seen{seen(3), *joiner(aLearner)}, want: 3},
		"the name is gone after a replacement": {others: []cluster.Seen{*joiner()}},
		"the name is gone beside a learner":    {others: []cluster.Seen{*joiner(aLearner)}, refusal: "no member has the name"},
		"the name is gone, and another voter has the peer URL": {
			others: []cluster.Seen{*joiner(named("other"))}, refusal: "no member has the name"},
		"a successor has the recorded member's name": {
			recorded: 3, others: []cluster.Seen{seen(4, named("m3")), *joiner(aLearner)}, want: 3},
		"two members have the recorded member's name": {
			recorded: 3, others: []cluster.Seen{seen(4, named("m3")), seen(5, named("m3")), *joiner(aLearner)}, refusal: "matches several members"},
		"the entry at the peer URL has the recorded member's name": {
			recorded: 3, others: []cluster.Seen{*joiner(named("m3"))}, refusal: "has the name or URL of the new member"},
		"the recorded member has the peer URL": {
			recorded: 3, others: []cluster.Seen{seen(3, at(joinerURL))}, refusal: "has the name or URL of the new member"},
	} {
		old, err := replacingByName("m3", tc.recorded).Find(snapshot(append(voters(2), tc.others...)...))
		if tc.refusal == "" {
			assert.NoError(t, err, name)
		} else {
			assert.ErrorContains(t, err, tc.refusal, name)
		}
		assert.Equal(t, tc.want, old, name)
	}
}

func TestByNameRewritesOnlyItsOwnRecordOfAnotherMember(t *testing.T) {
	own := decide.Intent{Do: decide.DoRemove, Name: joinerName, PeerURLs: []string{joinerURL}, ClusterID: clusterID, Removing: 2}
	ofOtherHost := own
	ofOtherHost.Name, ofOtherHost.PeerURLs = "other", []string{"http://10.0.0.8:2380"}
	isDue := func(saved decide.Intent, old cluster.ID) bool {
		_, due := replacingByName("any", 2).Record(saved, snapshot(voters(3)...), old)
		return due
	}
	assert.True(t, isDue(own, 3))
	assert.False(t, isDue(own, 2))
	assert.False(t, isDue(ofOtherHost, 3))
}
