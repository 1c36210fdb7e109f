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
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// hiddenPorts hide the client port of the running voter 3 from its own host.
var hiddenPorts = map[string]func(*clustertest.Cluster){
	"it refuses connections": func(fake *clustertest.Cluster) {
		fake.SetClientURLs(3, "http://10.0.0.3:12379")
		fake.Route("http://10.0.0.3:12379", 99)
	},
	"it ignores connections": func(fake *clustertest.Cluster) { fake.Silent(3, true) },
	"the leader's metrics are unreadable too": func(fake *clustertest.Cluster) {
		fake.Silent(3, true)
		fake.Deny(clustertest.OpMetrics, classify.ErrOnlyGRPC)
	},
}

// A standby holds the learner slot, so the add cannot follow the removal.
func TestReplaceInPlaceKeepsRunningVoterWithHiddenClientPortIfSlotIsTaken(t *testing.T) {
	for name, hide := range hiddenPorts {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
				addStandby(t, fake, "standby", peerURL(5))
				hide(fake)
				assert.ErrorIs(t, replaceThirdInPlace(timeLimit(t, time.Minute), t, fake), member.ErrSlotTaken)
				assert.True(t, isListed(fake, 3))
			})
		})
	}
}

func TestReplaceInPlaceSucceedsIfClientPortIsHidden(t *testing.T) {
	for name, hide := range hiddenPorts {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				hide(fake)
				assert.NoError(t, replaceThirdInPlace(ctx, t, fake))
				assert.False(t, isListed(fake, 3))
			})
		})
	}
}

// A running voter is kept while another learner is listed.
func TestVoterThatIsDownIsRemovedFirstBesideStandby(t *testing.T) {
	for name, fail := range map[string]func(*clustertest.Cluster){
		"stopped": func(fake *clustertest.Cluster) { fake.Kill(3) },
		"frozen, and the leader counts it as connected": func(fake *clustertest.Cluster) { fake.Pause(3) },
		"frozen, and the leader notices": func(fake *clustertest.Cluster) {
			fake.Timing.Notice = 5 * time.Second
			fake.Pause(3)
		},
		"frozen, and the leader's metrics are unreadable": func(fake *clustertest.Cluster) {
			serveOnlyGRPC(fake)
			fake.Pause(3)
		},
		"another TLS server has its address": func(fake *clustertest.Cluster) {
			old, _ := fake.Member(3)
			fake.Wipe(3)
			fake.Serve(old.ClientURLs[0], clustertest.Web{Err: clustertest.AsksCertificate})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				fake.SetLearnerLimit(2)
				addStandby(t, fake, "standby", peerURL(5))
				time.Sleep(time.Minute)
				fail(fake)
				_, err := joinerAt(t, fake, "m3", newPeerURL).Replace(ctx, 3, newPeerURL)
				assert.NoError(t, err)
				assert.False(t, isListed(fake, 3))
			})
		})
	}
}

// staleGauge always counts voter 3 as connected. etcd can do that after it has received a snapshot from that voter.
type staleGauge struct{ wrap.Cluster }

func (c staleGauge) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	metrics, err := c.Cluster.Metrics(ctx, at)
	if peer, known := metrics.Peers[3]; known {
		peer.Active = true
		metrics.Peers[3] = peer
	}
	return metrics, err
}

func TestDeadVoterIsReplacedIfLeaderStillCountsItAsConnected(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetLearnerLimit(2)
		addStandby(t, fake, "standby", peerURL(5))
		fake.Wipe(3)
		time.Sleep(time.Minute)
		j, err := learner.NewJoiner(staleGauge{fake}, "m3", bootConfig(fake.Host(peerURL(3))))
		require.NoError(t, err)
		_, err = j.Replace(ctx, 3, peerURL(3))
		assert.NoError(t, err)
	})
}

// The voter takes part in raft over its own connections, so the leader counts it as disconnected.
func TestHostIsCheckedBeforeRemovalOfOneWayVoterThatRejectsCaller(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.OneWay(3, true)
		for _, op := range []clustertest.Op{clustertest.OpStatus, clustertest.OpRead} {
			fake.FaultAll(op, clustertest.Fault{At: 3, Before: clustertest.AsksCertificate})
		}
		time.Sleep(time.Minute)
		var running cluster.ID
		_, err := joinerAt(t, fake, "m3", peerURL(3), func(c *member.Config) {
			c.Rejoin = true
			c.MayAdd = func(ctx context.Context, _ cluster.Member) error {
				running = hostfile.Of[hostfile.CheckCall](ctx).RunningVoter.ID
				return errors.New("the host is unfit")
			}
		}).Replace(ctx, 3, peerURL(3))
		require.ErrorContains(t, err, "the host is unfit")
		assert.Equal(t, cluster.ID(3), running)
	})
}
