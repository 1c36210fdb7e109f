package scenario_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// distantLearner delays the status of learners.
type distantLearner struct{ wrap.Cluster }

func (d distantLearner) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	if at.Learner {
		time.Sleep(300 * time.Millisecond)
	}
	return d.Cluster.Status(ctx, at)
}

func clusterWithStandby(t *testing.T) (*clustertest.Cluster, cluster.ID) {
	c := clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
	spec, err := learner.Add(t.Context(), c, "standby", "http://d:2380", member.Config{})
	require.NoError(t, err)
	require.NoError(t, c.Start(t.Context(), spec))
	time.Sleep(10 * time.Second)
	return c, spec.MemberID
}

func TestLookAndPlanShowLearnerThatRespondsAfterVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id := clusterWithStandby(t)
		read, err := cluster.Look(t.Context(), distantLearner{c})
		require.NoError(t, err)
		j, err := learner.NewJoiner(distantLearner{c}, "new", member.Config{})
		require.NoError(t, err)
		plan, err := j.Plan(t.Context(), "http://e:2380")
		require.NoError(t, err)
		for _, s := range []cluster.Snapshot{read, plan.Snapshot} {
			m, _ := s.ByID(id)
			assert.True(t, s.InContact(m))
		}
	})
}

func TestLookWithHungLearnerSucceedsWithinDeadlineAndEndpointTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id := clusterWithStandby(t)
		c.Pause(id)
		for _, limit := range []time.Duration{500 * time.Millisecond, time.Hour} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			began := time.Now()
			s, err := cluster.Look(ctx, c)
			cancel()
			require.NoError(t, err)
			assert.Less(t, time.Since(began), 3*time.Second)
			assert.Empty(t, s.Ailing())
			m, _ := s.ByID(id)
			assert.False(t, s.InContact(m))
		}
	})
}

func TestJoinAndStepOfVoterIgnoreHungLearner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id := clusterWithStandby(t)
		c.Pause(id)
		j, err := learner.NewJoiner(c, "m3", member.Config{})
		require.NoError(t, err)
		began := time.Now()
		_, err = j.Join(t.Context(), "http://c:2380")
		require.NoError(t, err)
		_, err = j.Step(t.Context(), "http://c:2380", member.Memory{})
		require.NoError(t, err)
		assert.Less(t, time.Since(began), time.Second)
	})
}
