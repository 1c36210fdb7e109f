package distance_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// A reconcile loop gives each Step a deadline. A Step that repeats its checks never fits into it.
func TestDistantStepsWithDeadlinePromote(t *testing.T) {
	for name, tc := range map[string]struct {
		sites               layout
		roundTrip, deadline time.Duration
		hasMemory           bool
	}{
		"all far, without Memory": {"eabcd", 200 * ms, 10 * time.Second, false},
		"distant caller":          {"abbbb", 400 * ms, 15 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			withLinks(t, tc.sites, tc.roundTrip, 3, func(t *testing.T, l *links) {
				var last member.StepResult
				for began := time.Now(); time.Since(began) < 5*time.Minute && last.Did != member.DoDone; {
					if !tc.hasMemory {
						last.Memory = member.Memory{}
					}
					ctx, cancel := context.WithTimeout(t.Context(), tc.deadline)
					last, _ = newJoiner(t, l, l.config()).Step(ctx, newPeerURL, last.Memory) // the loop repeats a failed Step
					cancel()
					time.Sleep(max(last.After, 100*ms))
				}
				assert.Equal(t, member.DoDone, last.Did, last.Why)
				assert.Equal(t, 1, l.Count(clustertest.OpPromote))
			})
		})
	}
}

// Each read through the learner waits until it has applied its backlog.
func TestStepWithoutMemoryWaitsOnlyBrieflyForCloseLearnerThatCatchesUp(t *testing.T) {
	for _, deadline := range []time.Duration{time.Second, time.Hour} {
		withVoters(t, 3, func(t *testing.T, fake *clustertest.Cluster) {
			l := &links{Cluster: fake}
			l.startLearner(t)
			fake.ApplyRate(4, 1)
			time.Sleep(time.Minute)
			fake.Put(10_000)
			step := func() member.Do {
				ctx, cancel := context.WithTimeout(t.Context(), deadline)
				defer cancel()
				r, err := newJoiner(t, fake, l.config()).Step(ctx, newPeerURL, member.Memory{})
				require.NoError(t, err)
				return r.Did
			}
			began := time.Now()
			assert.Equal(t, member.DoWait, step())
			assert.Less(t, time.Since(began), 550*ms, "in virtual time")

			fake.ApplyRate(4, 0)
			assert.Equal(t, member.DoPromote, step())
		})
	}
}

// The Steps end with ErrTooSlow after StallTimeout, and the reconcile loop continues with the returned Memory.
func TestStepsWithMemoryStartSlowLearnerOnlyOnce(t *testing.T) {
	withLinks(t, "aaaaa", ms, 3, func(t *testing.T, l *links) {
		l.disk, l.writes = 700*ms, true
		var last member.StepResult
		for began := time.Now(); time.Since(began) < 2*time.Minute; time.Sleep(max(last.After, time.Second)) {
			last, _ = newJoiner(t, l, l.config()).Step(t.Context(), newPeerURL, last.Memory)
		}
		assert.Equal(t, 1, l.Count(clustertest.OpStart))
	})
}

// The controller has crashed after the start, so its stored Memory is that of the add.
func TestStepWithOlderMemoryKeepsDeadlineWhileLearnerCatchesUp(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, fake *clustertest.Cluster) {
		l := &links{Cluster: fake}
		added, err := newJoiner(t, fake, l.config()).Step(t.Context(), newPeerURL, member.Memory{})
		require.NoError(t, err)
		require.Equal(t, member.DoAddLearner, added.Did)
		l.startLearner(t)
		fake.ApplyRate(4, 1)
		time.Sleep(time.Minute)
		fake.Put(10_000)
		for last, i := added, 0; i < 3; i++ {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			last, err = newJoiner(t, fake, l.config()).Step(ctx, newPeerURL, last.Memory)
			cancel()
			assert.NoError(t, err)
		}
	})
}
