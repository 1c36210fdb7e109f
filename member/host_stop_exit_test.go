package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// slowExit is the data of a server that holds its lock for some time after its removal.
type slowExit struct {
	*clustertest.Host
	lasts     time.Duration
	removedAt time.Time
}

func (d *slowExit) History(context.Context) (cluster.DataHistory, error) {
	return cluster.DataHistory{Locked: d.removedAt.IsZero() || time.Since(d.removedAt) < d.lasts}, nil
}

// timeUntilStop returns the time between the removal of the member at url and the call of its stop hook.
func timeUntilStop(t *testing.T, fake *clustertest.Cluster, url string, lasts time.Duration, remove func(member.Config) error) (waited time.Duration) {
	data := &slowExit{Host: fake.Host(url), lasts: lasts}
	fake.FaultNext(clustertest.OpRemove, clustertest.Fault{OnDone: func() { data.removedAt = time.Now() }})
	waited = -1
	require.NoError(t, remove(member.Config{Start: data.Start, DataDir: data, Rejoin: true, Stop: func(ctx context.Context) error {
		waited = time.Since(data.removedAt)
		return data.Stop(ctx)
	}}))
	require.GreaterOrEqual(t, waited, time.Duration(0), "the stop hook was not called")
	return waited
}

// stoppingCalls remove the member with an ID, a name and a peer URL on its own host, and stop its server.
var stoppingCalls = map[string]func(context.Context, *clustertest.Cluster, cluster.Member, member.Config) error{
	"Leave": func(ctx context.Context, fake *clustertest.Cluster, m cluster.Member, config member.Config) error {
		return member.Leave(ctx, fake, m.ID, config)
	},
	"Abort": withJoiner(func(ctx context.Context, j *learner.LearnerJoiner, m cluster.Member) error {
		return j.Abort(ctx, m.PeerURLs[0])
	}),
	"AbortStep": withJoiner(func(ctx context.Context, j *learner.LearnerJoiner, m cluster.Member) (err error) {
		for did := (member.StepResult{}); err == nil && did.Did != member.DoDone; time.Sleep(did.After) {
			did, err = j.AbortStep(ctx, m.PeerURLs[0], did.Memory)
		}
		return err
	}),
	"Replace": withJoiner(func(ctx context.Context, j *learner.LearnerJoiner, m cluster.Member) error {
		_, err := j.Replace(ctx, m.ID, m.PeerURLs[0])
		return err
	}),
}

func withJoiner(
	call func(context.Context, *learner.LearnerJoiner, cluster.Member) error,
) func(context.Context, *clustertest.Cluster, cluster.Member, member.Config) error {
	return func(ctx context.Context, fake *clustertest.Cluster, m cluster.Member, config member.Config) error {
		config.AlsoVoter = true
		j, err := learner.NewJoiner(fake, m.Name, config)
		if err != nil {
			return err
		}
		return call(ctx, j, m)
	}
}

func TestStopWaitsUpToTwoSecondsForOwnExitOfVoterOnly(t *testing.T) {
	for name, tc := range map[string]struct {
		id          cluster.ID
		lasts, want time.Duration
	}{
		"voter exits":  {3, time.Second, time.Second},
		"voter hangs":  {3, time.Hour, 2 * time.Second},
		"voter is off": {3, 0, 0},
		"learner":      {4, time.Hour, 0},
	} {
		for callName, call := range stoppingCalls {
			t.Run(name+"/"+callName, func(t *testing.T) {
				withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
					if tc.id == 4 {
						addStandby(t, fake, joinerName, newPeerURL)
					}
					m, _ := fake.Member(tc.id)
					waited := timeUntilStop(t, fake, m.PeerURLs[0], tc.lasts, func(config member.Config) error { return call(ctx, fake, m, config) })
					assert.InDelta(t, tc.want.Seconds(), waited.Seconds(), 0.3)
				})
			})
		}
	}
}

func TestLeaveWithShortDeadlineStillStopsServerThatHangs(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		time.Sleep(10 * time.Second)
		timeUntilStop(t, fake, peerURL(3), time.Hour, func(config member.Config) error {
			return member.Leave(timeLimit(t, time.Second), fake, 3, config)
		})
	})
}

// leaveUntilCancelled cancels a Leave 1.2 s after its removal. The server holds its lock for the given time after that removal.
func leaveUntilCancelled(t *testing.T, lasts time.Duration, stop func(context.Context) error) (overrun time.Duration, err error) {
	const cancelAfter = 1200 * time.Millisecond
	withVoters(t, 3, func(_ *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		data := &slowExit{Host: fake.HostOf(3), lasts: lasts}
		err = member.Leave(ctx, fake, 3, member.Config{DataDir: data, Stop: stop, Observe: func(e member.Event) {
			if e.Kind == member.Removed {
				data.removedAt = time.Now()
				fake.FaultAll(clustertest.OpList, clustertest.Fault{Slow: 300 * time.Millisecond})
				time.AfterFunc(cancelAfter, cancel)
			}
		}})
		overrun = time.Since(data.removedAt) - cancelAfter
	})
	return overrun, err
}

// A program that supervises etcd cancels its context when that server ends, before or after the release of its lock.
func TestLeaveCallsStopHookIfExitOfEtcdCancelsContext(t *testing.T) {
	for _, lasts := range []time.Duration{time.Second, time.Hour} {
		stopped := false
		_, err := leaveUntilCancelled(t, lasts, func(ctx context.Context) error { stopped = true; return ctx.Err() })
		assert.NoError(t, err, lasts)
		assert.True(t, stopped, lasts)
	}
}

func TestCancellationEndsLeaveSoonIfStopHookHangs(t *testing.T) {
	for name, tc := range map[string]struct{ lasts, limit time.Duration }{
		"during the wait": {time.Hour, 2500 * time.Millisecond},
		"during the hook": {0, 500 * time.Millisecond},
	} {
		overrun, err := leaveUntilCancelled(t, tc.lasts, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		assert.ErrorIs(t, err, context.Canceled, name)
		assert.Less(t, overrun, tc.limit, name)
	}
}
