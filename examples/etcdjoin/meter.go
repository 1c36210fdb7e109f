package main

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// speedWindow is the time over which the speed is averaged.
const speedWindow = 5 * time.Second

// usualStart is how long a healthy server may need until it serves its first read.
const usualStart = 10 * time.Second

// meter computes the current speed. An average since the start would include the time in which the
// server was down.
type meter struct{ recent []cluster.Progress }

// measure returns the progress in bytes during a snapshot transfer, otherwise in raft entries.
func (m *meter) measure(p cluster.Progress) (done, total uint64, label string) {
	done, speed := amount(p), m.speed(p)
	var perSecond string
	switch {
	case p.Receiving && done == 0: // only the data directory shows how much has arrived
		return 0, 1, "receiving a snapshot"
	case p.Receiving:
		total, perSecond = max(done, uint64(p.LeaderDB)), humanize.IBytes(speed)
		label = fmt.Sprintf("%s of %s", humanize.IBytes(done), humanize.IBytes(total))
	case p.Index > 0:
		total, perSecond = max(done, p.LeaderIndex), fmt.Sprint(speed)
		label = fmt.Sprintf("%d of %d entries", done, total)
	case p.Elapsed < usualStart && p.ReadAt.IsZero(): // a starting server opens its ports one after another
		return 0, 1, "waiting for etcd"
	default:
		return 0, 1, cluster.Progress{Phase: p.Phase, Still: p.Still.Round(time.Second)}.String()
	}
	if p.LagGrowth > 0 {
		label += ", falling behind"
	} else if speed > 0 {
		label += fmt.Sprintf(", %s/s, %s left", perSecond, time.Duration((total-done)/speed)*time.Second)
	}
	return done, total, label
}

// speed records p and returns the amount per second; 0 if it is unknown.
func (m *meter) speed(p cluster.Progress) uint64 {
	if n := len(m.recent); n > 0 && !continues(m.recent[n-1], p) {
		m.recent = nil
	}
	for len(m.recent) > 1 && p.Elapsed-m.recent[0].Elapsed > speedWindow {
		m.recent = m.recent[1:]
	}
	m.recent = append(m.recent, p)
	first := m.recent[0]
	return uint64(float64(amount(p)-amount(first)) / max(p.Elapsed-first.Elapsed, time.Second).Seconds())
}

// continues reports whether p shows an advance of the same counter as the report before it.
func continues(before, p cluster.Progress) bool {
	return before.Receiving == p.Receiving && before.Restarts == p.Restarts &&
		0 < amount(before) && amount(before) < amount(p)
}

func amount(p cluster.Progress) uint64 {
	if p.Receiving {
		return uint64(p.SnapshotBytes)
	}
	return p.Index
}
