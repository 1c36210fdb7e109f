package scenario_test

import (
	"context"
	"sync"
	"sync/atomic"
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

// watchedJoin is the join of member 4 to three voters.
type watchedJoin struct {
	*clustertest.Cluster
	config member.Config
	events map[string][]member.Event // by kind
}

func forDurations(t *testing.T, unit time.Duration, counts []int, test func(*testing.T, *watchedJoin, time.Duration)) {
	for _, n := range counts {
		d := time.Duration(n) * unit
		t.Run(d.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := &watchedJoin{Cluster: clustertest.New(a, b, c), events: map[string][]member.Event{}}
				j.config = member.Config{Start: j.Start, StallTimeout: time.Minute, MetricsURL: "http://d:2381",
					Observe: func(e member.Event) { j.events[string(e.Kind)] = append(j.events[string(e.Kind)], e) }}
				test(t, j, d)
			})
		})
	}
}

// run joins, and repeats each disturbance in the meantime.
func (j *watchedJoin) run(t *testing.T, disturbances ...func()) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	for _, disturb := range disturbances {
		wg.Go(func() {
			for ctx.Err() == nil {
				disturb()
			}
		})
	}
	joiner, err := learner.NewJoiner(j.Cluster, "new", j.config)
	require.NoError(t, err)
	_, err = joiner.Join(ctx, "http://d:2380")
	return err
}

func TestHealthyWaitIsNotReportedAsStalled(t *testing.T) {
	forDurations(t, time.Second, []int{3, 40, 200}, func(t *testing.T, j *watchedJoin, d time.Duration) {
		j.SnapshotJoin(true)
		j.Timing.CatchUp = d
		require.NoError(t, j.run(t))
		require.NotEmpty(t, j.events["waiting"])
		for _, e := range j.events["waiting"] {
			assert.NotErrorIs(t, e.Err, member.ErrStalled)
		}
	})
}

func TestStallErrorReportsLearnerRestartsDuringSnapshotTransfer(t *testing.T) {
	forDurations(t, time.Second, []int{5, 20, 90}, func(t *testing.T, j *watchedJoin, d time.Duration) {
		j.SnapshotJoin(true)
		j.Timing.CatchUp = 2 * d
		var spec atomic.Pointer[member.StartSpec]
		j.config.Start = func(ctx context.Context, s member.StartSpec) error {
			spec.Store(&s)
			return j.Start(ctx, s)
		}
		err := j.run(t, func() {
			time.Sleep(d)
			j.Wipe(4) // the learner loses its partial snapshot
			assert.NoError(t, j.Start(t.Context(), *spec.Load()))
		})
		require.ErrorIs(t, err, member.ErrStalled)
		assert.Regexp(t, `restarted \d+ times.*probe`, err.Error())
		assert.NotContains(t, err.Error(), "MTU")
	})
}

func TestJoinUnderWriteLoadStallsOnlyIfLearnerLagGrows(t *testing.T) {
	forDurations(t, time.Millisecond, []int{200, 500, 900, 1500, 2000, 2300, 3000}, func(t *testing.T, j *watchedJoin, d time.Duration) {
		j.Put(10000)
		j.ApplyRate(4, 100)
		err := j.run(t, func() { time.Sleep(d); j.Put(100) })
		if d > time.Second {
			require.NoError(t, err)
			return
		}
		require.ErrorIs(t, err, member.ErrStalled)
		assert.Regexp(t, `falling behind.*write load`, err.Error())
	})
}

func TestMostlyFrozenLearnerIsNotPromoted(t *testing.T) {
	forDurations(t, time.Millisecond, []int{50, 70, 100}, func(t *testing.T, j *watchedJoin, d time.Duration) {
		j.Timing.CatchUp = 300 * time.Millisecond
		err := j.run(t, func() { time.Sleep(d); j.Pause(4); time.Sleep(9 * d); j.Resume(4) })
		assert.ErrorIs(t, err, member.ErrTooSlow)
		assert.Zero(t, j.Count(clustertest.OpPromote))
	})
}

func TestOneWayIsReportedOnlyIfLeaderKeepsFailingToDialRestartedVoter(t *testing.T) {
	forDurations(t, time.Millisecond, []int{300, 500, 900, 60000}, func(t *testing.T, j *watchedJoin, d time.Duration) {
		require.NoError(t, j.run(t))
		j.Kill(4)
		j.OneWay(4, true)
		defer time.AfterFunc(d, func() { j.OneWay(4, false) }).Stop()
		require.NoError(t, j.run(t))
		assert.Equal(t, d == time.Minute, len(j.events[string(member.OneWay)]) > 0)
	})
}

func TestJoinFailsAtConnectTimeoutIfNoEndpointResponds(t *testing.T) {
	forDurations(t, time.Second, []int{10, 45, 120}, func(t *testing.T, j *watchedJoin, d time.Duration) {
		j.OwnEndpoints("http://x:2379", "http://y:2379")
		j.config.ConnectTimeout = d
		began := time.Now()
		require.ErrorIs(t, j.run(t), cluster.ErrUnreachable)
		assert.WithinDuration(t, began.Add(d), time.Now(), time.Second)
		waits := j.events["waiting"]
		require.Greater(t, len(waits), int(d/(40*time.Second)))
		assert.WithinDuration(t, began, waits[0].At, 3*time.Second)
		assert.Contains(t, waits[0].Text, "x:2379")
		assert.Contains(t, waits[0].Text, "y:2379")
	})
}

// The limit is for all servers together. Reads are counted once the new server's port is open,
// because a refused connection causes no load.
func TestJoinWithSlowStartMakesAtMost25CallsOfEachKind(t *testing.T) {
	forDurations(t, time.Second, []int{3, 5, 7}, func(t *testing.T, j *watchedJoin, d time.Duration) {
		j.Timing.Boot, j.config.ConnectTimeout = d, time.Second
		began := time.Now()
		require.NoError(t, j.run(t))
		assert.Less(t, time.Since(began), d+d/10+200*time.Millisecond)
		calls := map[clustertest.Op]int{}
		for _, call := range j.Calls() {
			if call.Reached || call.Op != clustertest.OpRead {
				calls[call.Op]++
			}
		}
		calls[clustertest.OpList] += calls[clustertest.OpListAt] // both are MemberList requests
		for _, op := range []clustertest.Op{clustertest.OpList, clustertest.OpStatus, clustertest.OpRead, clustertest.OpMetrics} {
			assert.LessOrEqual(t, calls[op], 25, op)
		}
	})
}

// etcd 3.4 has no read on the peer port, so the join must find the client URL in the member list.
func TestJoinOnEtcd34NoticesServerStartPromptly(t *testing.T) {
	forDurations(t, 100*time.Millisecond, []int{8, 23, 38}, func(t *testing.T, j *watchedJoin, d time.Duration) {
		j.SetVersion(0, "3.4.13")
		j.config.AcceptHazards = []string{"no-members-from-3.4"}
		j.Timing.Boot, j.config.MetricsURL = d, ""
		began := time.Now()
		require.NoError(t, j.run(t))
		assert.Less(t, time.Since(began), d+d/3+200*time.Millisecond)
	})
}

func TestVoterFailureDuringSlowStartPreventsPromotion(t *testing.T) {
	forDurations(t, time.Second, []int{1, 4, 6}, func(t *testing.T, j *watchedJoin, d time.Duration) {
		j.Timing.Boot = 7 * time.Second
		time.AfterFunc(d, func() { j.Kill(3) })
		require.ErrorIs(t, j.run(t), member.ErrQuorumAtRisk)
		assert.Zero(t, j.Count(clustertest.OpPromote))
	})
}

// A linearizable read shows when the learner has caught up. etcd ends each read after 7 s, and a pause
// before the next one would delay the promotion.
func TestJoinKeepsReadPendingOnLearnerDuringLongCatchUp(t *testing.T) {
	forDurations(t, time.Second, []int{8, 15, 40}, func(t *testing.T, j *watchedJoin, d time.Duration) {
		j.Timing.CatchUp = d
		require.NoError(t, j.run(t))
		var pending time.Duration
		for _, call := range j.Calls() {
			if call.Op == clustertest.OpRead && call.At == 4 {
				pending += call.Took
			}
		}
		assert.Greater(t, pending, d-d/50)
	})
}

func TestStepsReportNoStallWhileSlowSnapshotTransferAdvances(t *testing.T) {
	forDurations(t, time.Second, []int{2, 7, 30}, func(t *testing.T, j *watchedJoin, interval time.Duration) {
		j.SnapshotJoin(true)
		j.Put(40000)
		j.config.Start = func(ctx context.Context, s member.StartSpec) error {
			j.ReceiveRate(s.MemberID, 100)
			return j.Start(ctx, s)
		}
		joiner, err := learner.NewJoiner(j.Cluster, "new", j.config)
		require.NoError(t, err)
		began := time.Now()
		for step := (member.StepResult{}); step.Did != member.DoDone; time.Sleep(interval) {
			step, err = joiner.Step(t.Context(), "http://d:2380", step.Memory)
			require.NoError(t, err)
			require.NotErrorIs(t, step.Why, member.ErrStalled)
			require.Less(t, time.Since(began), time.Hour)
		}
		assert.Greater(t, time.Since(began), 5*j.config.StallTimeout)
	})
}
