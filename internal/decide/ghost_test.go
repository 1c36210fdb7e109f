package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestHazardCheckRefusesChangeIfGhostOrUnusableListMakesItHarmful(t *testing.T) {
	for name, tc := range map[string]struct {
		other cluster.Seen
		do    decide.Do
		want  want
	}{
		"update of a ghost":                           {seen(4, aGhost), decide.DoUpdate, refuses(reason.ErrHazard)},
		"removal of another host's unchecked learner": {seen(4, aLearner, dead), decide.DoRemove, refuses(reason.ErrHazard)},
		"removal of this host's unchecked learner":    {seen(4, aLearner, dead, at(joinerURL)), decide.DoRemove, remove},
		"add beside a member without peer URLs":       {seen(4, at()), decide.DoAddVoter, refuses(reason.ErrNoList)},
	} {
		act := decide.Act{Do: tc.do}
		if !act.Adds() {
			act.Member = tc.other.Member
		}
		act = decide.CheckHazards(joinCaseWith(tc.other), act, decide.Conditions{GhostErr: classify.ErrOnlyGRPC})
		assert.NoError(t, tc.want.differs(act), name)
	}
}

// etcd rejects an initial cluster in which a peer URL occurs twice, so the voter could not restart.
func TestStartableKeepsOwnMemberAndOneMemberForEachPeerURL(t *testing.T) {
	const shared = "http://10.0.0.4:2380"
	for name, tc := range map[string]struct {
		others []cluster.Seen
		want   []cluster.ID
	}{
		"a member has no peer URL":      {[]cluster.Seen{seen(4, at())}, []cluster.ID{joinerID}},
		"a member has the own peer URL": {[]cluster.Seen{seen(4, at(joinerURL))}, []cluster.ID{joinerID}},
		"two members share a peer URL":  {[]cluster.Seen{seen(4), seen(5, at(shared))}, []cluster.ID{4, joinerID}},
		"a ghost has a member's URL":    {[]cluster.Seen{seen(4, aGhost), seen(5, at(shared))}, []cluster.ID{5, joinerID}},
	} {
		var kept []cluster.ID
		for _, m := range decide.Startable(snapshot(append(tc.others, *joiner())...), joiner().Member).Members {
			kept = append(kept, m.ID)
		}
		assert.Equal(t, tc.want, kept, name)
	}
}

func TestReplaceIfDeadRemovesSameNameMemberUnknownToRaftAtOnce(t *testing.T) {
	c := joinCaseWith(seen(4, aGhost, named(joinerName)))
	c.Policy.SameName = decide.ReplaceIfDead
	assert.Equal(t, decide.DoRemove, decide.Joining(c).Do)
}

func TestAddIsRefusedIfMostListedVotersAreUnknownToRaft(t *testing.T) {
	c := joinCaseWith(seen(4, aGhost), seen(5, aGhost), seen(6, aGhost), seen(7, aGhost))
	assert.NoError(t, refuses(reason.ErrHazard).differs(decide.CheckHazards(c, decide.Joining(c), decide.Conditions{})))
}
