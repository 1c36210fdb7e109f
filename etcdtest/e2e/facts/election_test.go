package facts_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestLookAndPlanReplaceSucceedRightAfterLeaderIsKilled(t *testing.T) {
	c := kit.StartSlow(t, 3)
	leader, successor, ctx := c.Leader(), c.NewServer("new"), kit.Within(t, 2*time.Minute)
	dead := kit.IDOf(leader)
	client := kit.NewPatientClient(c) // a busy machine can need several elections
	joiner, err := learner.NewJoiner(client, successor.Name, kit.Config(t, successor))
	require.NoError(t, err)

	leader.Kill()
	var s cluster.Snapshot
	looked := make(chan error)
	go func() { // both calls must begin before the election
		var err error
		s, err = cluster.Look(ctx, client)
		looked <- err
	}()
	plan, err := joiner.PlanReplace(ctx, dead, successor.PeerURL)
	require.NoError(t, <-looked)
	require.NoError(t, err)
	assert.NotEqual(t, dead, s.Leader)
	assert.Len(t, s.LiveVoters(), 2)
	if !plan.Snapshot.NoQuorum { // after a split vote, the voters report no leader
		assert.Equal(t, member.RemoveFirst, plan.Order, "%s", plan)
	}
}
