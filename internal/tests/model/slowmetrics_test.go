package model

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestLearnerThatLeaderCannotDialIsKeptIfLeadersMetricsAreSlow(t *testing.T) {
	level.Need(t, level.Medium)
	for _, delay := range []time.Duration{100 * time.Millisecond, 800 * time.Millisecond} {
		forEntryPoints(t, allEntryPoints(), func(t *testing.T, call entryPoint) {
			c := threeVoters()
			runLearner(t, c)
			c.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 1, Slow: delay})
			assert.Error(t, firstFailure(t, cancelledAfter(15*time.Second, call), c, firewalledLeader{c}))
			assert.Zero(t, c.Count(clustertest.OpPromote), delay)
		})
	}
}

func TestHealthyLearnerIsPromotedIfLeadersMetricsHang(t *testing.T) {
	level.Need(t, level.Medium)
	forEntryPoints(t, allEntryPoints(), func(t *testing.T, call entryPoint) {
		c := threeVoters()
		c.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 1, Hang: true})
		require.NoError(t, firstFailure(t, call, c, c))
		assert.Equal(t, 1, c.Count(clustertest.OpPromote))
	})
}

// The wait for the metrics must leave each Step the time for its second read and the promotion.
func TestShortStepsPromoteIfLeadersMetricsHang(t *testing.T) {
	const ms = time.Millisecond
	for roundTrip, limit := range map[time.Duration]time.Duration{20 * ms: time.Second, 50 * ms: 2 * time.Second, 100 * ms: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := threeVoters()
			runLearner(t, c)
			for _, op := range []clustertest.Op{clustertest.OpStatus, clustertest.OpList, clustertest.OpRead, clustertest.OpWho} {
				c.FaultAll(op, clustertest.Fault{Slow: roundTrip})
			}
			c.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 1, Hang: true})
			joiner := newProgram(t, c, member.Config{Start: c.Start}).joiner
			var did member.StepResult
			for steps := 0; steps < 30 && c.Count(clustertest.OpPromote) == 0; steps++ {
				did, _ = joiner.Step(within(t, limit), newURL, did.Memory)
				time.Sleep(max(did.After, 500*ms))
			}
			assert.NotZero(t, c.Count(clustertest.OpPromote), limit)
		})
	}
}
