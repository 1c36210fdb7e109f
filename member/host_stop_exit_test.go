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
