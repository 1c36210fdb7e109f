package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/classify"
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
				assert.Error(t, replaceThirdInPlace(timeLimit(t, time.Minute), t, fake))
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
