package watch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestAdvancingSnapshotTransferCountsAsProgress(t *testing.T) {
	traffic := func(e *Evidence, bytes uint64) {
		e.Metrics.At, e.Metrics.Value = e.Now, cluster.Metrics{Receiving: true, Received: 1 + bytes}
	}
	for name, fill := range map[string]func(*Evidence, uint64){
		"after a restart":         func(e *Evidence, second uint64) { traffic(e, second%600) },
		"after three failures":    func(e *Evidence, second uint64) { e.Broken = 3; traffic(e, second) },
		"seen only on disk":       func(e *Evidence, second uint64) { e.Broken, e.OnDisk = 5, int64(second) },
		"seen only by the leader": func(e *Evidence, _ uint64) { e.Broken, e.Sending, e.Read.Err = 1, true, &cluster.Unready{} },
	} {
		var memory decide.Memory
		tracker := NewTracker(began)
		for second := range uint64(1100) {
			e := Evidence{Now: began.Add(time.Duration(second) * time.Second), Timeout: time.Minute}
			if fill(&e, second); second%2 == 1 { // a new Tracker continues from the saved state, as in each Step
				tracker = NewTracker(e.Now)
				tracker.Restore(memory, e.Now, stallAfter)
			}
			require.Less(t, tracker.Observe(e).Still, 5*time.Second, name)
			memory = decide.Memory{At: e.Now, Server: tracker.Save(e.Now, stallAfter)}
		}
	}
}

func TestRemainingTimeIsEstimatedFromGrowthOfSnapshotFile(t *testing.T) {
	tracker := NewTracker(began)
	tracker.Observe(Evidence{Now: began, OnDisk: 100})
	p := tracker.Observe(Evidence{Now: began.Add(time.Second), OnDisk: 200})
	p.LeaderDB = 1000
	assert.EqualValues(t, 200, p.Received)
	assert.Equal(t, 8*time.Second, p.Estimate())
	assert.Equal(t, 5*time.Second, tracker.Observe(Evidence{Now: began.Add(6 * time.Second), OnDisk: 200}).Still)
}

func TestReceivedBytesDoNotDropWhenTheSnapshotIsComplete(t *testing.T) {
	tracker := NewTracker(began)
	e := Evidence{Now: began, Timeout: time.Minute, OnDisk: 900}
	e.Metrics.At, e.Metrics.Value = began, cluster.Metrics{Receiving: true, Received: 10}
	tracker.Observe(e)
	e.OnDisk = 0
	assert.EqualValues(t, 910, tracker.Observe(e).Received)
}
