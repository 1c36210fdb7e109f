package watch

import (
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

const failureLoop = 3 // this many failed snapshots or restarts suggest that the next attempt fails too

// observeTransfer counts an advancing snapshot as progress, although it changes neither index nor
// size (k3s #5070). It also sets p.Restarts and p.SnapshotRate.
//
// After failureLoop failures or restarts (Talos #13710), that progress is kept only in transfer.MovedAt, which the
// next failure clears. A stall is therefore reported at a failure, and never during a transfer that may succeed.
func (t *Tracker) observeTransfer(e Evidence, p *cluster.Progress) {
	before := t.transfer
	traffic := p.Received == 0 // without a counter, assume that data arrives
	if e.Metrics.Live(e.Timeout) {
		m := e.Metrics.Value
		traffic = traffic || m.Received != t.received
		t.received = m.Received
		t.observeProcess(m.Began)
	}
	t.transfer.Bytes = e.OnDisk
	t.transfer.Failed = p.Failed
	p.Restarts = t.transfer.Restarts

	looping := p.Failed >= failureLoop || p.Restarts >= failureLoop
	failedAgain := p.Failed > before.Failed || p.Restarts > before.Restarts
	fileChanged := e.OnDisk != before.Bytes
	trafficWithoutFile := e.OnDisk == 0 && traffic // traffic includes heartbeats, so a visible file is the better evidence
	switch {
	case looping && failedAgain:
		t.transfer.MovedAt = time.Time{}
	case p.Receiving && (fileChanged || trafficWithoutFile):
		t.transfer.MovedAt = e.Now
		if !looping {
			t.moved = e.Now // a later failure does not revoke this progress
		}
	}

	fileGrew := before.Bytes > 0 && e.OnDisk > before.Bytes
	intervalKnown := !before.MovedAt.IsZero() && e.Now.After(before.MovedAt)
	if fileGrew && intervalKnown {
		p.SnapshotRate = float64(e.OnDisk-before.Bytes) / e.Now.Sub(before.MovedAt).Seconds()
	}
}

// observeProcess counts restarts. The start time that a process reports can vary by a second.
func (t *Tracker) observeProcess(began time.Time) {
	if began.IsZero() {
		return
	}
	if t.transfer.Process != 0 && began.Unix() > t.transfer.Process+1 {
		t.transfer.Restarts++
	}
	t.transfer.Process = began.Unix()
}
