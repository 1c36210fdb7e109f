package pace

import (
	"sync"
	"time"
)

const (
	beat      = time.Second
	minFreeze = 3 * time.Second // a shorter delay of the periodic timer is ordinary load
)

// FreezeDetector measures how long this process did not run, for example during the migration
// of a virtual machine.
type FreezeDetector struct {
	mu     sync.Mutex
	last   time.Time
	frozen time.Duration // since the last call of Frozen
	timer  *time.Timer   // nil after Stop
}

// NewFreezeDetector starts a detector. The caller must stop it.
func NewFreezeDetector() *FreezeDetector {
	d := &FreezeDetector{last: time.Now()}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timer = time.AfterFunc(beat, d.beat)
	return d
}

func (d *FreezeDetector) beat() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil {
		d.measure()
		d.timer.Reset(beat)
	}
}

func (d *FreezeDetector) measure() {
	now := time.Now()
	if late := now.Sub(d.last) - beat; late >= minFreeze {
		d.frozen += late
	}
	d.last = now
}

// Frozen returns how long the process was frozen since the last call.
func (d *FreezeDetector) Frozen() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.measure() // after a freeze, the caller may run before the timer does
	frozen := d.frozen
	d.frozen = 0
	return frozen
}

// Stop stops the detector.
func (d *FreezeDetector) Stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timer.Stop()
	d.timer = nil
}
