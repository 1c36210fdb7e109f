package member_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRestartOfFullClusterWarnsOfMissingLock(t *testing.T) {
	withRollout(t, "", 3, func(t *testing.T, r *rollout) {
		r.SetAlarm(1, "NOSPACE")
		var events string
		r.change = func(_ cluster.ID, c *member.Config) { c.Observe = func(e member.Event) { events += e.Text } }
		require.NoError(t, r.restart(t.Context(), 1))
		assert.Contains(t, events, "without the lock")
	})
}

func TestRestartOnAllHostsTakesTurnsDuringNOSPACE(t *testing.T) {
	for _, voters := range []int{3, 5} {
		for _, endsIn := range []time.Duration{0, 7 * time.Second} {
			for _, metrics := range []bool{true, false} {
				withRollout(t, fmt.Sprint(endsIn, "/metrics=", metrics), voters, func(t *testing.T, r *rollout) {
					r.endsIn = endsIn
					r.SetAlarm(1, "NOSPACE")
					if !metrics {
						r.Deny(clustertest.OpMetrics, errors.New("404"))
					}
					r.beforeStart(func(cluster.ID) { assert.Len(t, r.LiveVoters(), voters-1, "another voter is down") })
					require.NoError(t, r.restartAll())
					assert.EqualValues(t, voters, r.starts.Load())
				})
			}
		}
	}
}

// All writes are blocked until the last voter has the larger quota.
func TestRestartDuringNOSPACEWaitsOnlyForVotersThatHaveRunForLonger(t *testing.T) {
	const headStart = 10 * time.Second
	for voters, calls := range map[int][]struct{ id, ahead int }{
		2: {{2, 0}},
		3: {{3, 2}, {1, 0}, {3, 1}, {2, 0}},
	} {
		withRollout(t, "", voters, func(t *testing.T, r *rollout) {
			r.endsIn = 0
			r.SetAlarm(1, "NOSPACE")
			r.change = func(_ cluster.ID, c *member.Config) { c.AcceptNoMargin = true }
			for _, call := range calls {
				began := time.Now()
				require.NoError(t, r.restart(t.Context(), cluster.ID(call.id)))
				assert.EqualValues(t, call.ahead, time.Since(began)/headStart, "voter %d", call.id)
			}
		})
	}
}

func TestRestartStartsStoppedVoterAtOnceDuringNOSPACE(t *testing.T) {
	withRollout(t, "", 3, func(t *testing.T, r *rollout) {
		r.SetAlarm(1, "NOSPACE")
		r.Kill(3)
		time.Sleep(time.Minute)
		assert.NoError(t, r.restart(timeLimit(t, 10*time.Second), 3))
	})
}
