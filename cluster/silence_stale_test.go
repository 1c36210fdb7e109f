package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestStoredSilenceIsEvidenceOnlyAfterSuccessfulObservation(t *testing.T) {
	at := time.Now()
	var q Silence
	for range 40 {
		at = at.Add(time.Second)
		q = q.withObservation(observation{At: at, Leader: 1})
	}
	s := Snapshot{At: at.Add(time.Hour), Leader: 1}
	q = q.Restored(at, s.At, 3*time.Second)
	for failure, proven := range map[string]bool{"": true, "connection reset": false} {
		m := Seen{ID: 3, Silence: q.withObservation(observation{At: s.At, Leader: 1, MetricsError: failure})}
		assert.Equal(t, proven, s.Dead(m), failure)
		assert.Equal(t, proven, s.NotRunning(m, true), failure)
	}
}
