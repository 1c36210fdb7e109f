package learner_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestPlanForURLOfAnotherMemberRefusesAndWritesNothing(t *testing.T) {
	fake := clustertest.NewInstant(a, b, c)
	joiner, err := learner.NewJoiner(fake, "d", member.Config{})
	require.NoError(t, err)
	_, err = joiner.Plan(t.Context(), d)
	require.NoError(t, err)
	plan, err := joiner.Plan(t.Context(), c)
	require.NoError(t, err)
	assert.Equal(t, member.DoRefuse, plan.Do)
	assert.ErrorIs(t, plan.Why, member.ErrOtherName)
	assert.Empty(t, fake.Writes())
}

func TestPromoteAcceptsLearnerOfAnotherProgramAndRejectsUnknownID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.NewInstant(a, b)
		id := fake.AddRaw(cluster.Member{PeerURLs: []string{c}, Learner: true})
		fake.Restart(id)
		result, err := learner.Promote(t.Context(), fake, id, member.Config{})
		require.NoError(t, err)
		assert.False(t, result.Member.Learner)
		assert.Equal(t, 1, result.Margin)

		_, err = learner.Promote(t.Context(), fake, 0xbad, member.Config{})
		assert.ErrorIs(t, err, member.ErrNoMember)
	})
}

func TestAlphaGateSelectsVotingJoinerUntilItIsEnabled(t *testing.T) {
	gate, err := learner.NewFeatureGate(learner.Alpha)
	require.NoError(t, err)
	assert.Equal(t, "EtcdLearnerMode=false", gate.String())
	joiner, err := gate.NewJoiner(clustertest.NewInstant(a), "b", member.Config{})
	require.NoError(t, err)
	assert.IsType(t, &member.VotingJoiner{}, joiner)

	require.NoError(t, gate.Set("EtcdLearnerMode=true"))
	joiner, err = gate.NewJoiner(clustertest.NewInstant(a), "b", member.Config{})
	require.NoError(t, err)
	assert.IsType(t, &learner.LearnerJoiner{}, joiner)
}

func TestTendAfterInterruptedJoinReportsPromoteThenDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.NewInstant(a)
		id := fake.AddRaw(cluster.Member{Name: "b", PeerURLs: []string{b}, Learner: true})
		fake.Restart(id)
		promoter, err := learner.NewPromoter(fake, 10*time.Second, member.Config{Slot: member.EvictStalled})
		require.NoError(t, err)
		var actions []member.Do
		for range 100 {
			learners, err := promoter.Tend(t.Context())
			require.NoError(t, err)
			for _, tended := range learners {
				assert.Equal(t, id, tended.Member.ID)
				if tended.Did != member.DoWait {
					actions = append(actions, tended.Did)
				}
			}
			time.Sleep(100 * time.Millisecond)
		}
		assert.Equal(t, []member.Do{member.DoPromote, member.DoDone}, actions)
		assert.Empty(t, promoter.Learners())
	})
}
