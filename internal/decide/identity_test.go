package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// The stop hook for the removed member would stop the listed voter.
func TestRemovedMemberCountsAsReplacedIfHostHasDataOfListedMemberWithOtherPeerURL(t *testing.T) {
	next, replaced := decide.ReplacedBy([]cluster.Member{seen(1).Member, seen(2).Member}, joinerID, 2, []string{joinerURL})
	assert.True(t, replaced)
	assert.EqualValues(t, 2, next.ID)
}

func TestCheckNoNewMemberFailsIfMemberOfThisHostWasAddedOrHasStarted(t *testing.T) {
	unstarted := *joiner(aLearner, neverRan)
	for name, tc := range map[string]struct {
		before, now cluster.Seen
		fails       bool
	}{
		"added":                 {seen(1), unstarted, true},
		"started":               {unstarted, *joiner(aLearner), true},
		"still unstarted":       {unstarted, unstarted, false},
		"started before":        {*joiner(), *joiner(), false},
		"added on another host": {seen(1), seen(2), false},
	} {
		err := decide.CheckNoNewMember(snapshot(tc.before), cluster.List{Members: []cluster.Member{tc.now.Member}}, []string{joinerURL})
		assert.Equal(t, tc.fails, err != nil, name)
	}
}
