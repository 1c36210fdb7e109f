package member_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// rolloutStall covers one turn of these rollouts, and is shorter than the turns of all hosts.
const rolloutStall = 90 * time.Second

func withRolloutStall(_ cluster.ID, c *member.Config) { c.StallTimeout = rolloutStall }

// startTimeOfProgram is a cluster of embedded servers, which restart within their processes.
type startTimeOfProgram struct{ cluster.Client }

func (c startTimeOfProgram) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	m, err := c.Client.Metrics(ctx, at)
	m.Began = time.Unix(1, 0)
	return m, err
}

func TestHealthyRolloutOutlastsStallTimeout(t *testing.T) {
	for name, tc := range map[string]struct {
		endsIn, down time.Duration
		prepare      func(*rollout)
	}{
		"restarts between two reads": {50 * time.Second, 0, func(*rollout) {}},
		"without the lock":           {0, 50 * time.Second, func(r *rollout) { r.SetAlarm(1, "NOSPACE") }},
		"unreadable metrics":         {0, 50 * time.Second, func(r *rollout) { r.Deny(clustertest.OpMetrics, errors.New("forbidden")) }},
		"embedded servers":           {0, 50 * time.Second, func(r *rollout) { r.client = startTimeOfProgram{r.Cluster} }},
	} {
		withRollout(t, name, 5, func(t *testing.T, r *rollout) {
			r.endsIn = tc.endsIn
			r.beforeStart(func(cluster.ID) { time.Sleep(tc.down) })
			delayStart := r.change
			r.change = func(id cluster.ID, c *member.Config) { delayStart(id, c); withRolloutStall(id, c) }
			tc.prepare(r)
			began := time.Now()
			require.NoError(t, r.restartAll())
			assert.Greater(t, time.Since(began), 2*rolloutStall)
			assert.EqualValues(t, 5, r.starts.Load())
			assert.False(t, r.QuorumLost())
		})
	}
}

func TestRestartBesideDeadVoterGetsTimeOnlyForFirstCompletedRestartOfAnother(t *testing.T) {
	const every = time.Minute
	for name, tc := range map[string]struct {
		disturb func(*rollout)
		extra   time.Duration
	}{
		"no restart":         {func(*rollout) {}, 0},
		"elections":          {func(r *rollout) { r.SetLeader(4 - r.Leader()) }, 0},
		"restart that fails": {func(r *rollout) { r.Kill(4); r.CutPeer(4); r.Restart(4) }, 0},
		"fast crash loop":    {func(r *rollout) { r.Kill(4); r.Restart(4) }, every},
		"slow crash loop":    {func(r *rollout) { r.Kill(4); time.Sleep(20 * time.Second); r.Restart(4) }, every + 20*time.Second},
	} {
		withRollout(t, name, 5, func(t *testing.T, r *rollout) {
			r.change = withRolloutStall
			r.Kill(5)
			began, ended := time.Now(), make(chan error, 1)
			var took time.Duration
			go func() {
				err := r.restart(timeLimit(t, time.Hour), 2)
				took = time.Since(began)
				ended <- err
			}()
			for time.Sleep(every); len(ended) == 0; time.Sleep(every) {
				tc.disturb(r)
			}
			err := <-ended
			require.ErrorIs(t, err, member.ErrQuorumAtRisk)
			assert.NotErrorIs(t, err, context.DeadlineExceeded)
			assert.InDelta(t, (rolloutStall + tc.extra).Seconds(), took.Seconds(), 15)
			assert.Zero(t, r.stops.Load())
		})
	}
}
