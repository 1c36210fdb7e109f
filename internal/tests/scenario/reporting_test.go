package scenario_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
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

// The cluster repeatedly loses its quorum, so the reason for waiting alternates.
func TestAlternatingWaitReasonsEmitFewEvents(t *testing.T) {
	for _, interval := range []time.Duration{300 * time.Millisecond, 1500 * time.Millisecond, 4 * time.Second} {
		t.Run(interval.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				ctx := timeoutContext(t, 40*time.Second)
				var flapping sync.WaitGroup
				defer flapping.Wait()
				flapping.Go(func() {
					for up := true; ctx.Err() == nil; up = !up {
						for id := cluster.ID(2); id <= 3; id++ {
							if up {
								fake.Kill(id)
							} else {
								fake.Restart(id)
							}
						}
						time.Sleep(interval)
					}
				})
				began, events, first := time.Now(), []string(nil), 0
				_, err := join(ctx, fake, d, "new", func(c *member.Config) {
					c.Observe = func(e member.Event) {
						if e.Kind == member.Waiting || e.Kind == member.Adding {
							events = append(events, fmt.Sprintf("%s %s", e.Kind, e.Text))
							if time.Since(began) <= 20*time.Second {
								first++
							}
						}
					}
				})
				require.Error(t, err)
				assert.NotEmpty(t, events)
				assert.LessOrEqual(t, first, 6, "%q", events)
			})
		})
	}
}

// Controllers show StepResult.Why to users. Right after the promotion it must not suggest a removal.
func TestStepReportsLaggingNewVoterAsRetryable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		addRunningLearner4(fake)
		fake.Lag(4, 3) // the learner applies its promotion late
		fake.Promoted(4)
		j, err := learner.NewJoiner(fake, "new", member.Config{Start: fake.Host(d).Start})
		require.NoError(t, err)
		step, err := j.Step(t.Context(), d, member.Memory{})
		require.NoError(t, err)
		require.Error(t, step.Why)
		assert.NotErrorIs(t, step.Why, member.ErrRoleDisagrees)
		assert.Equal(t, member.RetryAgain, member.ReasonOf(step.Why).Retry(), "%v", step.Why)
	})
}

func TestJoinResultsAreUnchangedByJSONRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		host := fake.Host(d)
		var spec member.StartSpec
		j, err := learner.NewJoiner(fake, "new", member.Config{Start: host.Start})
		require.NoError(t, err)
		spec, err = j.Add(t.Context(), d)
		require.NoError(t, err)
		jsonRoundTrip(t, spec)
		result, err := j.Join(t.Context(), d)
		require.NoError(t, err)
		jsonRoundTrip(t, result)

		other, err := learner.NewJoiner(fake, "m2", member.Config{})
		require.NoError(t, err)
		plan, err := other.Plan(t.Context(), fifthURL)
		require.NoError(t, err)
		assert.Equal(t, cluster.ID(2), plan.Member.ID, "the plan must report the member with the same name")
		_, err = other.Join(t.Context(), fifthURL)
		var refused *member.JoinError
		require.ErrorAs(t, err, &refused)
		assert.Equal(t, cluster.ID(2), refused.About.ID)
		decoded := jsonRoundTrip(t, refused)
		assert.Equal(t, refused.About, decoded.About)
		assert.Equal(t, refused.Error(), decoded.Error())

		fake.Kill(3)
		time.Sleep(10 * time.Second)
		s, err := cluster.Look(t.Context(), fake)
		require.NoError(t, err)
		dead, _ := jsonRoundTrip(t, s).ByID(3)
		require.Error(t, dead.Err)
		assert.ErrorContains(t, dead.Err, "connection refused")
		assert.ErrorIs(t, jsonRoundTrip(t, cluster.Seen{Err: fmt.Errorf("x: %w", cluster.ErrTLS)}).Err, cluster.ErrTLS)
	})
}

// jsonRoundTrip returns v after a JSON round trip, and checks that it encodes the same.
func jsonRoundTrip[T any](t *testing.T, v T) T {
	t.Helper()
	raw, err := json.Marshal(v)
	require.NoError(t, err)
	var decoded T
	require.NoError(t, json.Unmarshal(raw, &decoded))
	encodedAgain, err := json.Marshal(decoded)
	require.NoError(t, err)
	assert.JSONEq(t, string(raw), string(encodedAgain))
	return decoded
}

func TestJoinErrorOmitsResolvedEarlierError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		fake.FaultAll(clustertest.OpList, clustertest.Fault{Before: errs["timeout"]})
		time.AfterFunc(5*time.Second, fake.ClearFaults)
		_, err := join(timeoutContext(t, time.Minute), fake, d, "m2")
		require.ErrorIs(t, err, member.ErrNameTaken)
		assert.NotErrorIs(t, err, errs["timeout"])
		var join *member.JoinError
		require.True(t, errors.As(err, &join))
		assert.NoError(t, join.Last)
	})
}

// Several short calls must evict an unstarted learner as soon as one long call would.
func TestJoinerKeepsAgeOfBlockingLearnerAcrossJoinCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterWithUnstartedLearner()
		j, err := learner.NewJoiner(fake, "new", member.Config{Slot: member.EvictStalled, Start: fake.Host(d).Start})
		require.NoError(t, err)
		began := time.Now()
		for calls := 1; ; calls++ {
			_, err = j.Join(timeoutContext(t, 4*time.Minute), d)
			if err == nil {
				assert.Greater(t, calls, 3)
				break
			}
			require.ErrorIs(t, err, member.ErrSlotTaken)
			var slot *cluster.SlotError
			require.ErrorAs(t, err, &slot)
			assert.InDelta(t, time.Since(began), slot.Holders[0].Seen, float64(5*time.Second))
			time.Sleep(30 * time.Second)
		}
		assert.InDelta(t, 15*time.Minute, time.Since(began), float64(2*time.Minute))
	})
}

func TestJoinCancelledDuringPromotionReportsCurrentStep(t *testing.T) {
	for name, fault := range map[string]clustertest.Fault{"request hangs": {Hang: true}, "request returns": {}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				fake.Timing.Boot = 5 * time.Second // the join first waits with "not started"
				ctx, giveUp := context.WithCancel(t.Context())
				fault.OnCall = func() { giveUp() }
				fake.FaultAll(clustertest.OpPromote, fault)
				_, err := join(ctx, fake, d, "new")
				require.ErrorIs(t, err, context.Canceled)
				assert.NotContains(t, err.Error(), "not started")
				var join *member.JoinError
				require.ErrorAs(t, err, &join)
				assert.Contains(t, []member.Step{member.StepPromote, member.StepServe}, join.Step)
			})
		})
	}
}
