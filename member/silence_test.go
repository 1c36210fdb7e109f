package member_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// The table of bad states in internal/tests/model shows that no outage hides a fault. These tests show the price of
// that rule, and what short deadlines do.

// reportingRevisions returns a client for which all members report the same revision.
func reportingRevisions(fake *clustertest.Cluster) cluster.Client {
	fake.Put(wrap.LogEntries)
	time.Sleep(time.Minute)
	return &wrap.Revisions{Cluster: fake, Of: []int64{50, 50, 50, 50}}
}

func timedJoin(t *testing.T, client cluster.Client, config member.Config) (time.Duration, error) {
	joiner, err := learner.NewJoiner(client, joinerName, config)
	require.NoError(t, err)
	began := time.Now()
	_, err = joiner.Join(timeLimit(t, 2*time.Minute), newPeerURL)
	return time.Since(began), err
}

// stepsWithin makes Steps with this deadline until one is done or fails, and returns the last one.
func stepsWithin(t *testing.T, limit time.Duration, step func(context.Context, member.Memory) (member.StepResult, error)) (did member.StepResult, err error) {
	for began := time.Now(); did.Did != member.DoDone && err == nil; time.Sleep(max(did.After, 200*time.Millisecond)) {
		require.Less(t, time.Since(began), 2*time.Minute, "the Steps do not end: %v", did.Why)
		did, err = step(timeLimit(t, limit), did.Memory)
	}
	return did, err
}

// A dead voter reports no revision, so a follower's status cannot forbid its removal.
func TestRemovalOfDeadVoterDoesNotWaitForFirewalledFollower(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		client := reportingRevisions(fake)
		fake.Silent(2, true)
		fake.Kill(3)
		began := time.Now()
		require.NoError(t, member.Remove(ctx, client, 3, member.Config{}))
		assert.Less(t, time.Since(began), 4*time.Second)
	})
}

func TestJoinWaitsOnceAndWarnsIfAllMetricsAreDropped(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		client := reportingRevisions(fake)
		fake.FaultAll(clustertest.OpMetrics, clustertest.Fault{Hang: true})
		var events string
		took, err := timedJoin(t, client, member.Config{Start: fake.Start, Observe: func(e member.Event) { events += e.Text + "\n" }})
		require.NoError(t, err)
		assert.InDelta(t, 9.5, took.Seconds(), 2)
		assert.Contains(t, events, "client port of member 1: it has not responded to this host for 7.5s")
	})
}

// After a snapshot, the client port of an idle learner opens only after 7 s.
func TestPromotionAfterSnapshotDoesNotWaitForLearnersClientPort(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		client := reportingRevisions(fake)
		fake.SnapshotJoin(true)
		took, err := timedJoin(t, client, member.Config{Start: fake.Start, ReturnAt: member.Promoted})
		require.NoError(t, err)
		assert.Less(t, took, 4*time.Second)
	})
}

func TestLearnerThatPublishesOtherClusterLateIsNotPromoted(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		fake.Stranger("http://10.0.0.77:2380")
		fake.SetClientURLs(4, "http://10.0.0.77:2379")
		fake.Timing.Publish = 3 * time.Second
		_, err := timedJoin(t, fake, member.Config{Start: fake.Start})
		assert.ErrorIs(t, err, cluster.ErrWrongCluster)
		assert.Zero(t, fake.Count(clustertest.OpPromote))
	})
}

func TestMemberThatFreezesDuringWaitForSilentPortPreventsChange(t *testing.T) {
	for _, after := range []time.Duration{time.Second, 3 * time.Second, 6 * time.Second, 7 * time.Second} {
		withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			client := reportingRevisions(fake)
			id := addStandby(t, fake, joinerName, newPeerURL)
			fake.Silent(2, true)
			time.AfterFunc(after, func() { fake.Pause(id) })
			_, err := learner.Promote(timeLimit(t, time.Minute), client, id, member.Config{ReturnAt: member.Promoted})
			require.Error(t, err, after)
			assert.Zero(t, fake.Count(clustertest.OpPromote), after)
		})
		withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			client := reportingRevisions(fake)
			fake.Silent(2, true)
			time.AfterFunc(after, func() { fake.Pause(2) })
			require.Error(t, member.Remove(timeLimit(t, time.Minute), client, 3, member.Config{}), after)
			assert.Zero(t, fake.Count(clustertest.OpRemove), after)
		})
	}
}

func TestRemovalSucceedsSoonAfterShortOutage(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		client := reportingRevisions(fake)
		fake.FaultAll(clustertest.OpStatus, clustertest.Fault{At: 3, Before: errors.New("read tcp: connection reset by peer")})
		time.AfterFunc(3*time.Second, fake.ClearFaults)
		assert.NoError(t, member.Remove(timeLimit(t, 5*time.Second), client, 3, member.Config{}))
	})
}

func TestCallWhoseDeadlineEndsWaitForSilentPortNamesThatPort(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		client := reportingRevisions(fake)
		fake.Silent(3, true)
		err := member.Remove(timeLimit(t, 5*time.Second), client, 3, member.Config{})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		assert.ErrorContains(t, err, "needs the client port of member 3")
		assert.Zero(t, fake.Count(clustertest.OpRemove))
	})
}

func TestRemoveStepWithoutMemoryFinishesBesideFirewallIfItHasTenSeconds(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		client := reportingRevisions(fake)
		fake.Silent(3, true)
		_, err := member.RemoveStep(timeLimit(t, 10*time.Second), client, 3, member.Config{}, member.Memory{})
		require.NoError(t, err)
		assert.False(t, isListed(fake, 3))
	})
}

func TestShortStepsAddUpTheirWaitsForFirewalledFollower(t *testing.T) {
	for limit, latency := range map[time.Duration]time.Duration{3 * time.Second: 100 * time.Millisecond, 5 * time.Second: 300 * time.Millisecond} {
		withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			joiner, err := learner.NewJoiner(reportingRevisions(fake), joinerName, member.Config{Start: fake.Start})
			require.NoError(t, err)
			fake.Silent(2, true)
			fake.FaultAll(clustertest.OpStatus, clustertest.Fault{Slow: latency})
			var did member.StepResult
			for began := time.Now(); fake.Count(clustertest.OpPromote) == 0 && time.Since(began) < time.Minute; time.Sleep(max(did.After, 200*time.Millisecond)) {
				did, err = joiner.Step(timeLimit(t, limit), newPeerURL, did.Memory)
			}
			assert.Equal(t, 1, fake.Count(clustertest.OpPromote), "%s: %v", limit, err)
		})
	}
}

// The port responds within EndpointTimeout, so it must never count as closed.
func TestStepsThatAreShorterThanResponseFailAndNameTheirDeadline(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		id := addStandby(t, fake, joinerName, newPeerURL)
		fake.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 1, Slow: 1800 * time.Millisecond})
		_, err := stepsWithin(t, 1500*time.Millisecond, func(ctx context.Context, m member.Memory) (member.StepResult, error) {
			return learner.PromoteStep(ctx, fake, id, member.Config{}, m)
		})
		require.ErrorIs(t, err, member.ErrNotDone)
		assert.ErrorContains(t, err, "the Step's deadline of 1.5s")
		assert.Zero(t, fake.Count(clustertest.OpPromote))
	})
}

func TestShortStepsBesideSilentPeerAndHTTPPortsFinishOrNameTheirDeadline(t *testing.T) {
	for limit := time.Second; limit <= 6*time.Second; limit += 500 * time.Millisecond {
		t.Run(limit.String(), func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
				for _, op := range []clustertest.Op{clustertest.OpPeerMembers, clustertest.OpMetrics, clustertest.OpRaftMembers} {
					fake.FaultAll(op, clustertest.Fault{Hang: true})
				}
				joiner := joinerAt(t, fake, joinerName, newPeerURL)
				_, err := stepsWithin(t, limit, func(ctx context.Context, m member.Memory) (member.StepResult, error) {
					return joiner.Step(ctx, newPeerURL, m)
				})
				assert.Equal(t, fake.Count(clustertest.OpAdd), fake.Count(clustertest.OpStart), "an added learner is started")
				if err != nil {
					require.Less(t, limit, 3*time.Second, err)
					assert.ErrorContains(t, err, "the Step's deadline of "+limit.String())
				}
			})
		})
	}
}

func TestStepWhoseDeadlineEndsLastReadBlamesClosedPortInsteadOfLearner(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		id := addStandby(t, fake, joinerName, newPeerURL)
		fake.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 2, Hang: true})
		fake.FaultAll(clustertest.OpRead, clustertest.Fault{At: id, Slow: 100 * time.Millisecond})
		config := member.Config{MayPromote: func(ctx context.Context, _ cluster.Member) error {
			deadline, _ := ctx.Deadline()
			time.Sleep(time.Until(deadline) - 50*time.Millisecond) // leaves too little time for the read
			return nil
		}}
		_, err := stepsWithin(t, 5*time.Second, func(ctx context.Context, m member.Memory) (member.StepResult, error) {
			did, err := learner.PromoteStep(ctx, fake, id, config, m)
			assert.Contains(t, did.Text, "the client port of member 2")
			return did, err
		})
		require.ErrorIs(t, err, member.ErrNotDone)
		assert.ErrorContains(t, err, "the Step's deadline of 5s")
		assert.Zero(t, fake.Count(clustertest.OpPromote))
	})
}

// The survey before the start has only a part of the Step's time, which suffices for a distant voter.
func TestShortStepStartsNoLearnerIfSlowPeerPortsRejectThisHost(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		joiner := joinerAt(t, fake, joinerName, newPeerURL)
		require.NoError(t, errorOf(joiner.Add(ctx, newPeerURL)))
		rejects := clustertest.Fault{Slow: 500 * time.Millisecond, Before: errors.New("remote error: tls: bad certificate")}
		for _, op := range []clustertest.Op{clustertest.OpPeerMembers, clustertest.OpMetrics} {
			fake.FaultAll(op, rejects)
		}
		_, err := joiner.Step(timeLimit(t, 3*time.Second), newPeerURL, member.Memory{})
		assert.ErrorIs(t, err, cluster.ErrTLS)
		assert.Zero(t, fake.Count(clustertest.OpStart))
	})
}

// droppedPeerPorts is a caller whose packets to the peer ports of the first members are dropped.
type droppedPeerPorts struct {
	cluster.Client
	members cluster.ID
}

func (d droppedPeerPorts) HashKeys(ctx context.Context, at cluster.Target, _ int64) (cluster.KeyHash, error) {
	if at.ID <= d.members {
		<-ctx.Done()
	}
	return cluster.KeyHash{Sum: 1, Revision: 50}, ctx.Err()
}

func (d droppedPeerPorts) PeerMembers(ctx context.Context, at cluster.Target) (cluster.List, error) {
	if at.ID <= d.members {
		<-ctx.Done()
		return cluster.List{}, ctx.Err()
	}
	return d.Client.PeerMembers(ctx, at)
}

func joinerBehindFirewall(t *testing.T, fake *clustertest.Cluster) *learner.LearnerJoiner {
	fake.Put(wrap.LogEntries)
	time.Sleep(time.Minute)
	client := droppedPeerPorts{&wrap.Revisions{Cluster: fake, Of: slices.Repeat([]int64{50}, 8)}, cluster.ID(len(fake.Members()))}
	joiner, err := learner.NewJoiner(client, joinerName, member.Config{Start: fake.Start, MetricsURL: "http://10.0.0.9:2381", Observe: func(member.Event) {}})
	require.NoError(t, err)
	return joiner
}

func TestWaitForDroppedPeerPortsIsIndependentOfNumberOfVoters(t *testing.T) {
	took := map[cluster.ID]time.Duration{}
	for _, voters := range []cluster.ID{3, 7} {
		withVoters(t, voters, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			joiner := joinerBehindFirewall(t, fake)
			began := time.Now()
			require.NoError(t, errorOf(joiner.Join(timeLimit(t, 5*time.Minute), newPeerURL)))
			took[voters] = time.Since(began)
		})
	}
	assert.Less(t, took[7], took[3]+5*time.Second)
}

func TestStepsOf30SecondsJoinFiveVotersWhosePeerPortsAreDropped(t *testing.T) {
	for _, withMemory := range []bool{true, false} {
		withVoters(t, 5, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			joiner := joinerBehindFirewall(t, fake)
			_, err := stepsWithin(t, 30*time.Second, func(ctx context.Context, m member.Memory) (member.StepResult, error) {
				if !withMemory {
					m = member.Memory{}
				}
				return joiner.Step(ctx, newPeerURL, m)
			})
			require.NoError(t, err)
			assert.Len(t, fake.LiveVoters(), 6)
		})
	}
}

// heldClientPort accepts connections to the client port of a learner, and holds them until opensAt.
type heldClientPort struct {
	*clustertest.Cluster
	opensAt time.Time
}

func (h heldClientPort) hold(ctx context.Context, at cluster.Target) error {
	if m, _ := h.Member(at.ID); !m.Learner {
		return nil
	}
	select {
	case <-ctx.Done():
		return classify.OnOpenPort(ctx.Err())
	case <-time.After(time.Until(h.opensAt)):
		return nil
	}
}

func (h heldClientPort) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	if err := h.hold(ctx, at); err != nil {
		return cluster.Status{}, err
	}
	return h.Cluster.Status(ctx, at)
}

func (h heldClientPort) Read(ctx context.Context, at cluster.Target) (cluster.ReadAnswer, error) {
	if onlyClientPort := len(at.PeerURLs) == 0; onlyClientPort {
		if err := h.hold(ctx, at); err != nil {
			return cluster.ReadAnswer{}, err
		}
	}
	return h.Cluster.Read(ctx, at)
}

// etcd holds the connections until it has repeated its publish request, and a proxy can hold them until the promotion.
func TestPromotionWaitsForLimitedTimeIfClientPortHoldsConnections(t *testing.T) {
	const peerURL = "https://10.0.0.9:2380"
	for name, tc := range map[string]struct{ opensAfter, deadline, atLeast, atMost time.Duration }{
		"election timeout of 5 s": {15 * time.Second, time.Hour, 15 * time.Second, 25 * time.Second},
		"proxy":                   {time.Hour, time.Hour, 30 * time.Second, 45 * time.Second},
		"proxy, short deadline":   {time.Hour, 30 * time.Second, 15 * time.Second, 25 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New("https://10.0.0.1:2380", "https://10.0.0.2:2380")
			time.Sleep(time.Minute)
			began := time.Now()
			joiner, err := learner.NewJoiner(heldClientPort{fake, began.Add(tc.opensAfter)}, joinerName, member.Config{Start: fake.Start, Observe: func(member.Event) {}})
			require.NoError(t, err)
			require.NoError(t, errorOf(joiner.Join(timeLimit(t, tc.deadline), peerURL)), name)
			assert.WithinRange(t, time.Now(), began.Add(tc.atLeast), began.Add(tc.atMost), name)
		})
	}
}

func TestStepsEndIfProxyHoldsConnectionsToClientPortOfLearner(t *testing.T) {
	for _, withMemory := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New("https://10.0.0.1:2380", "https://10.0.0.2:2380")
			time.Sleep(time.Minute)
			joiner, err := learner.NewJoiner(heldClientPort{fake, time.Now().Add(time.Hour)}, joinerName, member.Config{Start: fake.Start, Observe: func(member.Event) {}})
			require.NoError(t, err)
			_, err = stepsWithin(t, 30*time.Second, func(ctx context.Context, m member.Memory) (member.StepResult, error) {
				if !withMemory {
					m = member.Memory{}
				}
				return joiner.Step(ctx, "https://10.0.0.9:2380", m)
			})
			require.NoError(t, err)
			assert.Len(t, fake.LiveVoters(), 3)
		})
	}
}

func TestRejoinWithoutLeadersMetricsIsRetryableOnlyAfterTimeouts(t *testing.T) {
	for hint, fault := range map[string]clustertest.Fault{
		"the leader may only be busy":           {Hang: true},
		"allow access to the leader's /metrics": {Before: errors.New("403 Forbidden")},
	} {
		withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			fake.HostOf(3).Wipe()
			fake.FaultAll(clustertest.OpMetrics, fault)
			joiner := joinerAt(t, fake, "m3", peerURL(3), func(c *member.Config) { c.RejoinIfWiped = true })
			err := errorOf(joiner.Join(timeLimit(t, 10*time.Minute), peerURL(3)))
			require.ErrorIs(t, err, member.ErrDataLost)
			assert.Contains(t, hintOf(t, err), hint)
			assert.Equal(t, fault.Hang, member.Retryable(err), err)

			fake.ClearFaults()
			assert.NoError(t, errorOf(joiner.Join(timeLimit(t, 10*time.Minute), peerURL(3))))
		})
	}
}
