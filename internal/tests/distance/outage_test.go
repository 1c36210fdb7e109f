package distance_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/member"
)

// newHost is the new member's host, whose link to the voters can be delayed or cut.
type newHost struct {
	*clustertest.Cluster
	host   *clustertest.Host
	config member.Config
	ctx    context.Context
	wg     sync.WaitGroup
}

func withNewHost(t *testing.T, n cluster.ID, test func(*testing.T, *newHost)) {
	withVoters(t, n, func(t *testing.T, fake *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
		j := &newHost{Cluster: fake, ctx: ctx}
		defer j.wg.Wait()
		defer cancel()
		j.host = j.Host(newPeerURL)
		j.config = member.Config{Start: j.host.Start, StopMember: j.host.StopMember, Exited: j.host.Exited, DataDir: j.host}
		test(t, j)
	})
}

func (j *newHost) join(ctx context.Context, t *testing.T, client cluster.Client) error {
	_, err := newJoiner(t, client, j.config).Join(ctx, newPeerURL)
	return err
}

// delay lets each read of the cluster take that long.
func (j *newHost) delay(d time.Duration) {
	for _, op := range []clustertest.Op{clustertest.OpList, clustertest.OpListAt, clustertest.OpEndpoints, clustertest.OpStatus} {
		j.FaultAll(op, clustertest.Fault{Slow: d})
	}
}

// after calls f in the background once d has passed.
func (j *newHost) after(d time.Duration, f func()) {
	j.wg.Go(func() {
		if pace.Sleep(j.ctx, d) {
			f()
		}
	})
}

// snapshotDir is a data directory that shows an incoming snapshot.
type snapshotDir struct {
	*clustertest.Host
	size func() int64
}

func (d snapshotDir) SnapshotBytes(context.Context) (int64, error) { return d.size(), nil }

// narrowLink transfers a snapshot of 250 MiB at 5 Mbit/s. From its third second on, each request waits
// in the link's queue. The file stops growing after growsFor.
func narrowLink(j *newHost, queue, growsFor time.Duration) {
	const transfer, bytesPerSecond = 7 * time.Minute, 625_000
	j.SnapshotJoin(true)
	j.Timing.CatchUp = transfer
	var startedAt atomic.Pointer[time.Time]
	j.config.DataDir = snapshotDir{j.host, func() int64 {
		at := startedAt.Load()
		if at == nil || time.Since(*at) > transfer {
			return 0
		}
		return int64(min(time.Since(*at), growsFor).Seconds() * bytesPerSecond)
	}}
	j.config.Start = func(ctx context.Context, spec member.StartSpec) error {
		if now := time.Now(); startedAt.CompareAndSwap(nil, &now) {
			j.after(3*time.Second, func() { j.delay(queue) })
			j.after(transfer, func() { j.delay(0) })
		}
		return j.host.Start(ctx, spec)
	}
}

func TestSnapshotBehindShortQueueIsProgress(t *testing.T) {
	withNewHost(t, 1, func(t *testing.T, j *newHost) {
		narrowLink(j, 1500*time.Millisecond, time.Hour)
		require.NoError(t, j.join(j.ctx, t, j))
	})
}

func TestSnapshotThatDelaysEveryRequestNeedsLongerEndpointTimeout(t *testing.T) {
	for _, voters := range []cluster.ID{1, 3} {
		withNewHost(t, voters, func(t *testing.T, j *newHost) {
			narrowLink(j, 3*time.Second, time.Hour)
			assert.Regexp(t, "Next: .*; if the snapshot fills this host's link, raise ClientConfig.EndpointTimeout", j.join(j.ctx, t, j).Error())
		})
		withNewHost(t, voters, func(t *testing.T, j *newHost) {
			narrowLink(j, 3*time.Second, time.Hour)
			assert.NoError(t, j.join(j.ctx, t, j.With(cluster.ClientConfig{EndpointTimeout: 5 * time.Second})))
		})
	}
}

func TestStuckSnapshotOfUnreachableClusterEndsJoin(t *testing.T) {
	withNewHost(t, 1, func(t *testing.T, j *newHost) {
		narrowLink(j, time.Hour, 30*time.Second)
		began := time.Now()
		require.ErrorIs(t, j.join(j.ctx, t, j), cluster.ErrUnreachable)
		assert.Less(t, time.Since(began), 6*time.Minute+30*time.Second)
		assert.Zero(t, j.Count(clustertest.OpPromote))
	})
}

// staleMark is a cluster whose leader keeps reporting the new member as disconnected, although all streams work.
// etcd does that if a message from the time of an outage fails after the streams are back (etcd #14523).
type staleMark struct {
	wrap.Cluster
	marked *atomic.Bool
}

func (c staleMark) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	metrics, err := c.Cluster.Metrics(ctx, at)
	if peer, known := metrics.Peers[3]; known && at.ID == 1 && c.marked.Load() {
		peer.Active, peer.Disconnected = false, peer.Disconnected+3
		metrics.Peers[3] = peer
	}
	return metrics, err
}

// dropAtPromotion cuts the link for 20 s, and loses the first promotion request.
func dropAtPromotion(j *newHost, leavesMark bool) staleMark {
	client := staleMark{j.Cluster, new(atomic.Bool)}
	j.Timing.CatchUp = 6 * time.Second
	j.Fault(clustertest.OpPromote, 1, clustertest.Fault{Hang: true, OnCall: func() {
		client.marked.Store(leavesMark)
		j.delay(time.Hour)
		j.after(20*time.Second, func() { j.delay(0) })
	}})
	return client
}

// Only a restart of the learner ends that state, so a hint to call again cannot help.
func TestDeadlineAfterLostPromotionKeepsHintOfItsCause(t *testing.T) {
	withNewHost(t, 2, func(t *testing.T, j *newHost) {
		ctx, cancel := context.WithTimeout(j.ctx, 90*time.Second)
		defer cancel()
		err := j.join(ctx, t, dropAtPromotion(j, true))
		require.ErrorIs(t, err, member.ErrOneWay)
		_, hint, _ := strings.Cut(err.Error(), "Next: ")
		assert.Contains(t, hint, "restart")
	})
}

// lateMark is a staleMark whose leader's metrics arrive after all other responses.
type lateMark struct{ staleMark }

func (c lateMark) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	if at.ID == 1 && !pace.Sleep(ctx, 100*time.Millisecond) {
		return cluster.Metrics{}, ctx.Err()
	}
	return c.staleMark.Metrics(ctx, at)
}

func TestPromotionAfterOutageWaitsForNewMetricsOfLeader(t *testing.T) {
	withNewHost(t, 2, func(t *testing.T, j *newHost) {
		assert.ErrorIs(t, j.join(j.ctx, t, lateMark{dropAtPromotion(j, true)}), member.ErrOneWay)
		assert.Equal(t, 1, j.Count(clustertest.OpPromote), "only the lost request")
	})
	withNewHost(t, 2, func(t *testing.T, j *newHost) {
		assert.NoError(t, j.join(j.ctx, t, lateMark{dropAtPromotion(j, false)}))
	})
}

func TestJoinContinuesAfterDropAtPromotion(t *testing.T) {
	withNewHost(t, 2, func(t *testing.T, j *newHost) {
		require.NoError(t, j.join(j.ctx, t, dropAtPromotion(j, false)))
		assert.Len(t, j.LiveVoters(), 3)
	})
}

func TestDeadlineDuringPromotionAdvisesAnotherCall(t *testing.T) {
	withNewHost(t, 2, func(t *testing.T, j *newHost) {
		ctx, cancel := context.WithTimeout(j.ctx, 15*time.Second)
		defer cancel()
		err := j.join(ctx, t, dropAtPromotion(j, false))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Contains(t, err.Error(), "call again")
	})
}

// latePromotion cuts the caller's link for 12 s as the promotion request leaves. TCP delivers it afterwards,
// and etcd applies it although the caller has cancelled it.
func latePromotion(j *newHost, learnerDies bool) {
	const outage = 12 * time.Second
	j.Fault(clustertest.OpPromote, 1, clustertest.Fault{Late: outage, OnCall: func() {
		j.delay(time.Hour)
		j.after(outage, func() { j.delay(0) })
		if learnerDies {
			j.after(5*time.Second, func() { j.Kill(2) })
		}
	}})
}

func TestRequestDelayedByOutagePromotesLiveLearner(t *testing.T) {
	withNewHost(t, 1, func(t *testing.T, j *newHost) {
		latePromotion(j, false)
		require.NoError(t, j.join(j.ctx, t, j))
		assert.Len(t, j.LiveVoters(), 2)
	})
}
