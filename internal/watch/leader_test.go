package watch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestTimeForRedialBeginsAtSignOfLife(t *testing.T) {
	const leader, voter = 1, 2
	for name, sign := range map[string]struct {
		liveness cluster.Liveness
		received uint64
	}{
		"it responds to this host":       {liveness: cluster.Alive},
		"it has sent data to the leader": {received: 9},
	} {
		t.Run(name, func(t *testing.T) {
			var v leaderView
			var m cluster.Seen
			m.ID = voter
			peer := cluster.Peer{EverActive: true, Disconnected: 1}
			at := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
			overdueAfter := func(pause time.Duration) bool {
				at = at.Add(pause)
				v.recordSample(at, cluster.Metrics{ServerID: leader, Peers: map[cluster.ID]cluster.Peer{voter: peer}}, m)
				return v.redialOverdue()
			}
			assert.False(t, overdueAfter(0))
			assert.False(t, overdueAfter(time.Minute), "the voter is still down")

			m.Liveness, peer.Received = sign.liveness, sign.received
			assert.False(t, overdueAfter(time.Minute), "the voter has just started")
			assert.True(t, overdueAfter(redialTime))
		})
	}
}
