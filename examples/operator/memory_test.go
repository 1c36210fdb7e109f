package main

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/examples/controller"
)

func TestTimerOfVoterCountsOnlyWatchedTime(t *testing.T) {
	const earlier = 4 * time.Minute
	for name, tc := range map[string]struct{ pass, pause, want time.Duration }{
		"next pass":               {time.Second, idleInterval, earlier + time.Second + idleInterval},
		"slow pass":               {passTimeout, busyInterval, earlier + passTimeout + busyInterval},
		"restarted operator":      {0, maxPause, earlier + idleInterval},
		"stopped cluster":         {0, maxPause + time.Second, 0},
		"suspended during a pass": {8 * time.Hour, idleInterval, 0},
		"clock set back":          {0, -time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			ended := time.Now().Add(-tc.pause)
			began := ended.Add(-tc.pass)
			m := memory{ClusterID: 7, Pods: controller.PodStatus{DownSince: map[cluster.ID]time.Time{2: began.Add(-earlier)}}}
			stored, err := json.Marshal(m.paused(began, ended))
			require.NoError(t, err)

			m = parseMemory(map[string]string{"memory": string(stored)})
			time.Sleep(time.Hour) // a suspension before the decision
			assert.Equal(t, tc.want, m.outOfContact(2), name)
			assert.Zero(t, m.outOfContact(1), name)
			assert.Equal(t, cluster.ID(7), m.ClusterID, name)
		})
	}
}

func TestMemoryWithoutWatchedTimeLosesOnlyItsTimers(t *testing.T) {
	const stored = `{"clusterID":"a7","pods":{"stalled":"3","downSince":{"2":"2026-01-01T00:00:00Z"}}}`
	assert.Equal(t, memory{ClusterID: 0xa7, Pods: controller.PodStatus{Stalled: 3}}, parseMemory(map[string]string{"memory": stored}))
}

// The text is that of fdcec477, the first version with the key "watched".
func TestStoredWatchedTimeContinuesTimers(t *testing.T) {
	const stored = `{"clusterID":"a7","pods":{"downSince":{"2":"1999-12-31T23:56:00Z"}},"watched":"2000-01-01T00:00:00Z"}`
	synctest.Test(t, func(t *testing.T) { // the clock starts at 2000-01-01
		assert.Equal(t, 4*time.Minute, parseMemory(map[string]string{"memory": stored}).outOfContact(2))
	})
}

func TestMemoryWithoutTimersIsUnchangedByPass(t *testing.T) {
	m := memory{ClusterID: 7}
	assert.Equal(t, m, m.resumed(time.Now()).paused(time.Now(), time.Now()))
}
