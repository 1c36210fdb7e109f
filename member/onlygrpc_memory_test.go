package member_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// deafWithClosedPort is the text from which earlier versions read the state of the peer port.
const deafWithClosedPort = "cannot read the metrics of leader 1: the client port serves only gRPC (--listen-client-http-urls); " +
	"the member's peer port accepts no connection"

// rejoinerOfThird returns a joiner for the URL of member 3, whose DataDir is empty.
func rejoinerOfThird(t *testing.T, fake *clustertest.Cluster) *learner.LearnerJoiner {
	host := fake.Host(peerURL(9))
	joiner, err := learner.NewJoiner(fake, "m3", member.Config{Start: host.Start, Stop: host.Stop, DataDir: host, Rejoin: true})
	require.NoError(t, err)
	return joiner
}

func TestMemoryKeepsClosedPeerPortInFieldAndInTextForEarlierVersions(t *testing.T) {
	withOnlyGRPC(t, "3.7.5", "3.7.5", func(t *testing.T, fake *clustertest.Cluster) {
		fake.Wipe(3)
		joiner := rejoinerOfThird(t, fake)
		var did member.StepResult
		for range 3 {
			var err error
			did, err = joiner.Step(t.Context(), peerURL(3), did.Memory)
			require.NoError(t, err)
			time.Sleep(did.After)
		}
		stored, err := json.Marshal(did.Memory)
		require.NoError(t, err)
		assert.Contains(t, string(stored), `"deaf":"`+deafWithClosedPort+`","peerPort":"closed"`)
	})
}

// The Memory has a minute of silence that has just been confirmed, and lacks Silence.PeerPort.
func TestStepWithMemoryOfEarlierVersionRemovesVoterOnlyIfPeerPortIsStillClosed(t *testing.T) {
	for name, tc := range map[string]struct {
		fault   func(*clustertest.Cluster, cluster.ID)
		removed bool
	}{
		"wiped":   {(*clustertest.Cluster).Wipe, true},
		"frozen":  {(*clustertest.Cluster).Pause, false},
		"running": {func(*clustertest.Cluster, cluster.ID) {}, false},
	} {
		withOnlyGRPC(t, name, "3.7.5", func(t *testing.T, fake *clustertest.Cluster) {
			tc.fault(fake, 3)
			time.Sleep(time.Minute)
			now, began := time.Now(), time.Now().Add(-time.Minute)
			did := member.StepResult{Memory: member.Memory{At: now, Silences: map[cluster.ID]cluster.Silence{
				3: {Began: began, Since: began, Still: began, Newest: now, Observations: 60, Leader: 1, Term: 2, MetricsError: deafWithClosedPort},
			}}}
			joiner := rejoinerOfThird(t, fake)
			for err := error(nil); err == nil && isListed(fake, 3) && time.Since(now) < 20*time.Second; time.Sleep(did.After) {
				did, err = joiner.Step(t.Context(), peerURL(3), did.Memory)
			}
			assert.Equal(t, tc.removed, !isListed(fake, 3))
		})
	}
}
