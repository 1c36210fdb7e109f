package member_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A disturbance keeps member 4 from its promotion, or from completing its join.
type disturbance struct {
	why        error
	begin, end func(*clustertest.Cluster)
}

func endOneWay(fake *clustertest.Cluster) { fake.OneWay(4, false) }

var disturbances = map[string]disturbance{
	"one-way learner": {member.ErrOneWay, func(fake *clustertest.Cluster) { fake.OneWay(4, true) }, endOneWay},
	"one-way voter": {member.ErrOneWay, func(fake *clustertest.Cluster) {
		fake.FaultNext(clustertest.OpPromote, clustertest.Fault{OnDone: func() { fake.OneWay(4, true) }})
	}, endOneWay},
	"slow reads": {member.ErrTooSlow, func(fake *clustertest.Cluster) {
		fake.FaultAll(clustertest.OpRead, clustertest.Fault{Slow: 300 * time.Millisecond})
	}, (*clustertest.Cluster).ClearFaults},
}

// untilStepsEnd calls step until it fails or completes its operation.
func untilStepsEnd(step func(member.Memory) (member.StepResult, error)) (err error) {
	for did := (member.StepResult{}); err == nil && did.Did != member.DoDone; time.Sleep(did.After) {
		did, err = step(did.Memory)
	}
	return err
}

// startLearner adds member 4 and starts its server, unless it is listed.
func startLearner(t *testing.T, fake *clustertest.Cluster) {
	if !isListed(fake, 4) {
		spec, err := joinerAt(t, fake, joinerName, newPeerURL).Add(t.Context(), newPeerURL)
		require.NoError(t, err)
		require.NoError(t, fake.Host(newPeerURL).Start(t.Context(), spec))
	}
}

// promotingCalls make member 4 a voter. Their StallTimeout is one minute.
var promotingCalls = map[string]func(context.Context, *testing.T, *clustertest.Cluster) error{
	"Join": func(ctx context.Context, t *testing.T, fake *clustertest.Cluster) error {
		return errorOf(joinerAt(t, fake, joinerName, newPeerURL).Join(ctx, newPeerURL))
	},
	"Replace": func(ctx context.Context, t *testing.T, fake *clustertest.Cluster) error {
		return errorOf(joinerAt(t, fake, joinerName, newPeerURL).Replace(ctx, 3, newPeerURL))
	},
	"Promote": func(ctx context.Context, t *testing.T, fake *clustertest.Cluster) error {
		startLearner(t, fake)
		return errorOf(learner.Promote(ctx, fake, 4, member.Config{StallTimeout: time.Minute}))
	},
	"Step": func(ctx context.Context, t *testing.T, fake *clustertest.Cluster) error {
		joiner := joinerAt(t, fake, joinerName, newPeerURL)
		return untilStepsEnd(func(m member.Memory) (member.StepResult, error) { return joiner.Step(ctx, newPeerURL, m) })
	},
	"PromoteStep": func(ctx context.Context, t *testing.T, fake *clustertest.Cluster) error {
		startLearner(t, fake)
		return untilStepsEnd(func(m member.Memory) (member.StepResult, error) {
			return learner.PromoteStep(ctx, fake, 4, member.Config{StallTimeout: time.Minute}, m)
		})
	},
}

// contextEnds return a context that ends after the given time.
var contextEnds = map[string]func(*testing.T, time.Duration) context.Context{
	"deadline": timeLimit,
	"cancellation": func(t *testing.T, d time.Duration) context.Context {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(d, cancel)
		return ctx
	},
}

// assertRetryable checks the result of Retryable for err, and for its copy from JSON.
func assertRetryable(t *testing.T, want bool, err error) {
	t.Helper()
	assert.Equal(t, want, member.Retryable(err), err)
	raw, encodeErr := json.Marshal(err)
	require.NoError(t, encodeErr)
	decoded := new(member.JoinError)
	require.NoError(t, json.Unmarshal(raw, decoded))
	assert.Equal(t, want, member.Retryable(decoded), string(raw))
	assert.Equal(t, member.ReasonOf(err), member.ReasonOf(decoded))
}

func TestCallIsRetryableIfContextEndsDuringPassingDisturbance(t *testing.T) {
	const lasts = 25 * time.Second
	for fault, d := range disturbances {
		for name, call := range promotingCalls {
			for kind, endAfter := range contextEnds {
				t.Run(fault+"/"+name+"/"+kind, func(t *testing.T) {
					namedFault := false
					for limit := 1100 * time.Millisecond; limit < lasts; limit += 7300 * time.Millisecond {
						withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
							d.begin(fake)
							defer time.AfterFunc(lasts, func() { d.end(fake) }).Stop()
							if err := call(endAfter(t, limit), t, fake); err != nil {
								namedFault = namedFault || errors.Is(err, d.why)
								assertRetryable(t, true, err)
								assert.NoError(t, call(ctx, t, fake), "the retry")
							}
						})
					}
					isStep := name == "Step" || name == "PromoteStep" // a Step returns its wait without an error
					assert.True(t, namedFault || isStep, "no call has ended during the wait")
				})
			}
		}
	}
}

func TestCallIsFinalIfDisturbanceOutlastsStallTimeout(t *testing.T) {
	for fault, d := range disturbances {
		for name, call := range promotingCalls {
			t.Run(fault+"/"+name, func(t *testing.T) {
				withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
					d.begin(fake)
					err := call(ctx, t, fake)
					require.ErrorIs(t, err, d.why)
					assertRetryable(t, false, err)
				})
			})
		}
	}
}

func TestRestartWithOneWayConnectionIsRetryableUntilItsVerdict(t *testing.T) {
	for limit, retryable := range map[time.Duration]bool{20 * time.Second: true, 34 * time.Second: true, time.Minute: false} {
		for kind, endAfter := range contextEnds {
			withRollout(t, limit.String()+"/"+kind, 3, func(t *testing.T, r *rollout) {
				r.endsIn = 0
				r.beforeStart(func(id cluster.ID) { r.OneWay(id, true) })
				err := r.restart(endAfter(t, limit), 2)
				require.ErrorIs(t, err, member.ErrOneWay)
				assertRetryable(t, retryable, err)
			})
		}
	}
}

func TestCheckThatMemberIsDeadIsRetryableAfterCancellationButNotAfterDeadline(t *testing.T) {
	for kind, endAfter := range contextEnds {
		withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			fake.Kill(3)
			fake.Wipe(3)
			joiner := joinerAt(t, fake, "m3", peerURL(3), func(c *member.Config) { c.Rejoin = true })
			_, err := joiner.Join(endAfter(t, 5*time.Second), peerURL(3))
			require.ErrorAs(t, err, new(*cluster.SilenceError))
			require.ErrorIs(t, err, member.ErrDataLost)
			assertRetryable(t, kind == "cancellation", err)
		})
	}
}
