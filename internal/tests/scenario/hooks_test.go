package scenario_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// secondHost is a cluster of one voter and the host that joins it.
type secondHost struct {
	*clustertest.Host
	t    *testing.T
	fake *clustertest.Cluster
}

func onSecondHost(t *testing.T, name string, test func(*testing.T, secondHost)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New("http://a:2380")
			test(t, secondHost{fake.Host(d), t, fake})
		})
	})
}

func (h secondHost) joiner(config member.Config) *learner.LearnerJoiner {
	j, err := learner.NewJoiner(h.fake, "new", config)
	require.NoError(h.t, err)
	return j
}

func (h secondHost) join(within time.Duration, config member.Config) error {
	ctx, cancel := context.WithTimeout(h.t.Context(), within)
	defer cancel()
	_, err := h.joiner(config).Join(ctx, d)
	return err
}

// stopAny stops the server, whichever member it runs as.
func (h secondHost) stopAny(context.Context) error { return h.Stop(context.Background()) }

// recreate is a start hook that deletes the pod and creates it again.
func (h secondHost) recreate(starts *int) func(context.Context, member.StartSpec) error {
	return func(ctx context.Context, spec member.StartSpec) error {
		*starts++
		assert.NoError(h.t, h.stopAny(ctx))
		return h.Start(ctx, spec)
	}
}

func TestContextOfSuccessfulStartHookStaysValidAfterCallReturns(t *testing.T) {
	for name, call := range map[string]func(secondHost, member.Config) error{
		"Join": func(h secondHost, c member.Config) error { return h.join(time.Minute, c) },
		"CallStart": func(h secondHost, c member.Config) error {
			ctx, cancel := context.WithCancel(h.t.Context())
			defer cancel()
			spec, err := h.joiner(c).Add(ctx, d)
			require.NoError(h.t, err)
			return c.CallStart(ctx, spec)
		},
	} {
		onSecondHost(t, name, func(t *testing.T, h secondHost) {
			require.NoError(t, call(h, member.Config{Start: func(ctx context.Context, spec member.StartSpec) error {
				context.AfterFunc(ctx, h.Wipe)
				return h.Start(ctx, spec)
			}}))
			time.Sleep(time.Hour)
			assert.True(t, h.Running())
		})
	}
}

func TestBlockingStartIsReportedAndCancelled(t *testing.T) {
	for within, want := range map[time.Duration]error{time.Minute: context.DeadlineExceeded, time.Hour: member.ErrHook} {
		onSecondHost(t, within.String(), func(t *testing.T, h secondHost) {
			ended, waited := make(chan error, 1), ""
			err := h.join(within, member.Config{
				Start: func(ctx context.Context, _ member.StartSpec) error {
					<-ctx.Done()
					ended <- ctx.Err()
					return nil
				},
				Observe: func(e member.Event) {
					if e.Kind == member.Waiting {
						waited += e.Text
					}
				},
			})
			assert.Equal(t, member.ReasonOf(want), member.ReasonOf(err))
			require.ErrorContains(t, err, "cmd.Run")
			require.ErrorIs(t, <-ended, context.DeadlineExceeded)
			assert.Contains(t, waited, "cmd.Run")
			assert.Len(t, h.fake.Members(), 1)
		})
	}
}

func TestStartHookTimeoutLeavesServerRunningIfMemberWasPromoted(t *testing.T) {
	onSecondHost(t, "promoted during the hook", func(t *testing.T, h secondHost) {
		_, err := h.joiner(member.Config{Start: func(ctx context.Context, spec member.StartSpec) error {
			assert.NoError(t, h.Start(ctx, spec))
			_, err := learner.Promote(ctx, h.fake, spec.MemberID, member.Config{})
			assert.NoError(t, err)
			<-ctx.Done()
			h.Wipe()
			return ctx.Err()
		}}).Join(t.Context(), d)
		require.ErrorIs(t, err, member.ErrHook)
		synctest.Wait()
		assert.True(t, h.Running())
	})
}

func TestStopMemberReceivesSpecOfStart(t *testing.T) {
	onSecondHost(t, "failed Join", func(t *testing.T, h secondHost) {
		var started, stopped member.StartSpec
		require.Error(t, h.join(time.Minute, member.Config{
			Start:      func(_ context.Context, s member.StartSpec) error { started = s; return nil },
			StopMember: func(_ context.Context, s member.StartSpec) error { stopped = s; return nil },
			Stop:       func(context.Context) error { t.Error("Stop was called although StopMember is set"); return nil },
		}))
		assert.NotZero(t, stopped.MemberID)
		assert.Equal(t, started, stopped)
	})
}

func TestDelayedStopHookDoesNotStopNextMemberOnSameHost(t *testing.T) {
	removals := map[string]func(secondHost, member.Config){
		"failed Join": func(h secondHost, c member.Config) {
			c.Start = func(context.Context, member.StartSpec) error { return nil }
			require.Error(h.t, h.join(10*time.Second, c))
		},
		"Abort": func(h secondHost, c member.Config) {
			_, err := h.joiner(c).Add(h.t.Context(), d)
			require.NoError(h.t, err)
			_ = h.joiner(c).Abort(h.t.Context(), d) // returns ErrVoter if the host's next member has already joined
		},
		"Leave": func(h secondHost, c member.Config) {
			spec, err := h.joiner(c).Add(h.t.Context(), d)
			require.NoError(h.t, err)
			require.NoError(h.t, member.Leave(h.t.Context(), h.fake, spec.MemberID, c))
		},
	}
	delays := map[string]func(h secondHost, joinNext func()) member.Config{
		"slow StopMember": func(h secondHost, joinNext func()) member.Config {
			return member.Config{StopMember: func(ctx context.Context, s member.StartSpec) error { joinNext(); return h.StopMember(ctx, s) }}
		},
		"slow Stop": func(h secondHost, joinNext func()) member.Config {
			return member.Config{Stop: func(ctx context.Context) error {
				if joinNext(); ctx.Err() != nil {
					return ctx.Err()
				}
				return h.stopAny(ctx)
			}}
		},
		"pause before Stop": func(h secondHost, joinNext func()) member.Config {
			return member.Config{Stop: h.stopAny, Observe: func(e member.Event) {
				if e.Kind == member.Removed {
					joinNext()
				}
			}}
		},
	}
	for removal, remove := range removals {
		for delay, config := range delays {
			onSecondHost(t, removal+"/"+delay, func(t *testing.T, h secondHost) {
				remove(h, config(h, func() { assert.NoError(t, h.join(time.Minute, member.Config{Start: h.Start})) }))
				time.Sleep(time.Minute)
				assert.True(t, h.Running())
			})
		}
	}
}

func TestStartHookWaitsForStopHookOfTimedOutCall(t *testing.T) {
	onSecondHost(t, "same joiner", func(t *testing.T, h secondHost) {
		j := h.joiner(member.Config{Start: h.Start, Stop: func(ctx context.Context) error {
			time.Sleep(time.Minute)
			return h.stopAny(ctx)
		}})
		_, err := j.Add(t.Context(), d)
		require.NoError(t, err)
		short, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		require.ErrorIs(t, j.Abort(short, d), context.DeadlineExceeded)
		_, err = j.Join(t.Context(), d)
		require.NoError(t, err)
		time.Sleep(time.Hour)
		assert.True(t, h.Running())
	})
}

// stepWithoutMemory steps until the join is done, for an hour at most.
func (h secondHost) stepWithoutMemory(config member.Config) (did member.StepResult) {
	j := h.joiner(config)
	for end := time.Now().Add(time.Hour); did.Did != member.DoDone && time.Now().Before(end); time.Sleep(did.After) {
		var err error
		did, err = j.Step(h.t.Context(), d, member.Memory{})
		require.NoError(h.t, err)
	}
	return did
}

func TestStepsWithoutMemoryLetSlowServerComeUp(t *testing.T) {
	for name, tc := range map[string]struct {
		boot, catchUp time.Duration
		starts        int
	}{
		"boots for 12 s":        {boot: 12 * time.Second, starts: 1},
		"boots for 100 s":       {boot: 100 * time.Second, starts: 4},
		"catches up for 10 min": {catchUp: 10 * time.Minute, starts: 1},
	} {
		onSecondHost(t, name, func(t *testing.T, h secondHost) {
			h.fake.Timing.Boot, h.fake.Timing.CatchUp = tc.boot, tc.catchUp
			starts := 0
			assert.Equal(t, member.DoDone, h.stepWithoutMemory(member.Config{Start: h.recreate(&starts), DataDir: h}).Did)
			assert.Equal(t, tc.starts, starts)
		})
	}
	onSecondHost(t, "voter restarts", func(t *testing.T, h secondHost) {
		require.NoError(t, h.join(time.Minute, member.Config{Start: h.Start}))
		require.NoError(t, h.stopAny(t.Context()))
		h.fake.Timing.Boot = 12 * time.Second
		starts := 0
		assert.Equal(t, member.DoDone, h.stepWithoutMemory(member.Config{Start: h.recreate(&starts), DataDir: h}).Did)
		assert.Equal(t, 1, starts)
	})
}

func TestStepsWithoutMemoryReportStall(t *testing.T) {
	onSecondHost(t, "server never comes up", func(t *testing.T, h secondHost) {
		starts := 0
		did := h.stepWithoutMemory(member.Config{Start: func(context.Context, member.StartSpec) error { starts++; return nil }})
		require.ErrorIs(t, did.Why, member.ErrStalled)
		assert.Less(t, starts, 20)
	})
}

func TestJoinWithShortDeadlineSuggestsOnFailureKeep(t *testing.T) {
	onSecondHost(t, "deadline 10 s, boot 12 s", func(t *testing.T, h secondHost) {
		h.fake.Timing.Boot = 12 * time.Second
		config := member.Config{Start: h.Start, StopMember: h.StopMember, DataDir: h, Exited: h.Exited}
		require.ErrorContains(t, h.join(10*time.Second, config), "give Join more time")
		config.OnFailure = member.Keep
		require.ErrorIs(t, h.join(10*time.Second, config), context.DeadlineExceeded)
		require.NoError(t, h.join(10*time.Second, config))
	})
}
