package main

import (
	"encoding/json"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/examples/controller"
)

// maxPause is the longest time between two passes after which the timers continue. It allows
// for a restart of the operator. In a longer pause, the whole cluster may have restarted.
const maxPause = 30 * time.Second

// memory is the part of the status that the next pass reads. Its timers are the entries of Pods.DownSince.
type memory struct {
	ClusterID cluster.ID           `json:"clusterID,omitempty"`
	Pods      controller.PodStatus `json:"pods,omitzero"`
	Watched   time.Time            `json:"watched,omitzero"` // the time up to which the timers have counted; zero if no timer runs
}

// parseMemory returns the memory for a pass that begins now. It treats damaged text like a lost status, which restarts the time limits.
func parseMemory(data map[string]string) (m memory) {
	if err := json.Unmarshal([]byte(data["memory"]), &m); err != nil {
		return memory{}
	}
	return m.resumed(time.Now())
}

// resumed takes the time in which no operator ran out of the timers. The pause is negative if the
// previous operator's clock was ahead.
func (m memory) resumed(now time.Time) memory {
	pause := now.Sub(m.Watched)
	if pause < 0 || pause > maxPause {
		return m.withoutTimers()
	}
	unwatched := max(pause-idleInterval, 0)
	timers := map[cluster.ID]time.Time{}
	for id, since := range m.Pods.DownSince {
		timers[id] = since.Add(unwatched)
	}
	m.Pods.DownSince, m.Watched = timers, now
	return m
}

// paused returns the memory to store after a pass. It compares wall clocks, because the monotonic
// clock and the time limit of the pass stop while the machine is suspended.
func (m memory) paused(began, ended time.Time) memory {
	suspended := ended.Round(0).Sub(began) > passTimeout
	if suspended || len(m.Pods.DownSince) == 0 {
		return m.withoutTimers()
	}
	m.Watched = ended
	return m
}

// outOfContact returns for how long operators have watched a voter being down.
func (m memory) outOfContact(id cluster.ID) time.Duration {
	since, down := m.Pods.DownSince[id]
	if !down {
		return 0
	}
	return m.Watched.Sub(since)
}

// withoutTimers gives each voter the full time to return. It is for a time without PodController,
// which may have missed an outage or the return of a voter.
func (m memory) withoutTimers() memory {
	m.Pods.DownSince, m.Watched = nil, time.Time{}
	return m
}
