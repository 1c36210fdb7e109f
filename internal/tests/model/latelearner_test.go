package model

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

// In these tests the metrics of follower 2 are unreadable, so only those of the learner show whether the two are connected.

// withLateLearner returns a cluster with a running learner whose status arrives after those of the voters.
func withLateLearner(t *testing.T, delay time.Duration) *clustertest.Cluster {
	c := threeVoters()
	runLearner(t, c)
	c.FaultAll(clustertest.OpStatus, clustertest.Fault{At: newID, Slow: delay})
	c.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 2, Before: errConnectionReset})
	return c
}

func TestLearnerWithLateStatusIsKeptIfFollowerHasNeverReachedIt(t *testing.T) {
	forEntryPoints(t, allEntryPoints(), func(t *testing.T, call entryPoint) {
		c := withLateLearner(t, 10*time.Millisecond)
		assert.Contains(t, waitsUntilContextEnds(t, call, c, unlinkedFollower{c}), "has no connection to learner")
		assert.Zero(t, c.Count(clustertest.OpPromote))
	})
}

func TestLearnerWithLateStatusIsPromotedIfItIsConnected(t *testing.T) {
	forEntryPoints(t, allEntryPoints(), func(t *testing.T, call entryPoint) {
		c := withLateLearner(t, 10*time.Millisecond)
		assert.NoError(t, firstFailure(t, call, c, c))
		assert.Equal(t, 1, c.Count(clustertest.OpPromote))
	})
}

// hungLearnerMetrics never returns the metrics of the learner.
type hungLearnerMetrics struct{ wrap.Cluster }

func (c hungLearnerMetrics) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	if at.ID != newID {
		return c.Cluster.Metrics(ctx, at)
	}
	<-ctx.Done()
	return cluster.Metrics{}, ctx.Err()
}

func TestShortStepsPromoteLearnerWhoseClientPortHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withLateLearner(t, time.Hour)
		var step member.StepResult
		for i := 0; i < 60 && c.Count(clustertest.OpPromote) == 0; i++ {
			var err error
			step, err = learner.PromoteStep(within(t, 4*time.Second), hungLearnerMetrics{c}, newID, member.Config{}, step.Memory)
			require.NoError(t, err)
			time.Sleep(time.Second)
		}
		assert.Equal(t, 1, c.Count(clustertest.OpPromote))
	})
}

func TestShortStepsPromoteIfFirewallHidesClientPortsOfFollowerAndLearner(t *testing.T) {
	for _, limit := range []time.Duration{2500 * time.Millisecond, 3 * time.Second, 4 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := threeVoters()
			runLearner(t, c)
			c.Silent(2, true)
			c.Silent(newID, true)
			joiner := newProgram(t, c, member.Config{Start: c.Start}).joiner
			var step member.StepResult
			for i := 0; i < 40 && c.Count(clustertest.OpPromote) == 0; i++ {
				step, _ = joiner.Step(within(t, limit), newURL, step.Memory) // a Step may end at its deadline
				time.Sleep(time.Second)
			}
			assert.Equal(t, 1, c.Count(clustertest.OpPromote), limit)
		})
	}
}
