package model

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestLearnerThatLeaderCannotDialIsKeptIfLeadersMetricsAreSlow(t *testing.T) {
	level.Need(t, level.Medium)
	for _, delay := range []time.Duration{100 * time.Millisecond, 800 * time.Millisecond} {
		forEntryPoints(t, allEntryPoints(), func(t *testing.T, call entryPoint) {
			c := threeVoters()
			runLearner(t, c)
			c.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 1, Slow: delay})
			assert.Contains(t, waitsUntilContextEnds(t, cancelledAfter(15*time.Second, call), c, firewalledLeader{c}), "one-way connection")
			assert.Zero(t, c.Count(clustertest.OpPromote), delay)
		})
	}
}

// The call's deadline is not longer than EndpointTimeout.
func TestLearnerThatLeaderCannotDialIsKeptIfEndpointTimeoutIsLong(t *testing.T) {
	level.Need(t, level.Medium)
	for _, timeout := range []time.Duration{30 * time.Second, 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c := threeVoters()
			runLearner(t, c)
			c.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 1, Slow: 800 * time.Millisecond})
			client := withEndpointTimeout{firewalledLeader{c}, timeout}
			_, err := learner.Promote(within(t, 30*time.Second), client, newID, member.Config{})
			assert.ErrorIs(t, err, member.ErrOneWay)
			assert.Zero(t, c.Count(clustertest.OpPromote), timeout)
		})
	}
}

// Both followers fall back to the learner's metrics at the same time.
func TestHealthyLearnerIsPromotedIfFollowersMetricsFailAndItsOwnAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := threeVoters()
		runLearner(t, c)
		c.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: newID, Slow: 100 * time.Millisecond})
		client := wrap.AuthRevisions{Cluster: c, Of: func(id cluster.ID) uint64 { return map[cluster.ID]uint64{1: 1, newID: 1}[id] }}
		_, err := learner.Promote(within(t, time.Minute), client, newID, member.Config{})
		assert.NoError(t, err)
	})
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

// Each Step has time for one unanswered request, and the last one skips that wait.
func TestShortStepsPromoteIfLeadersMetricsHang(t *testing.T) {
	const ms = time.Millisecond
	for roundTrip, limit := range map[time.Duration]time.Duration{20 * ms: 3 * time.Second, 100 * ms: 4 * time.Second} {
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

type withEndpointTimeout struct {
	cluster.Client
	timeout time.Duration
}

func (c withEndpointTimeout) Reach() cluster.Reach {
	reach := c.Client.Reach()
	reach.EndpointTimeout = c.timeout
	return reach
}
