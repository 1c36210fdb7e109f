package clustertest

import (
	"context"
	"errors"
	"math"
	"time"
)

// event is a scheduled action.
type event struct {
	at time.Time
	do func() // nil if the event only wakes the waiting calls
}

// at schedules do for time t.
func (c *Cluster) at(t time.Time, do func()) { c.events = append(c.events, event{t, do}) }

// after schedules do to run after d.
func (c *Cluster) after(d time.Duration, do func()) { c.at(c.now.Add(d), do) }

// with locks the cluster, advances it to the current time, runs f and processes the changes.
func (c *Cluster) with(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle(time.Now())
	f()
	c.flush()
}

// change runs f like [Cluster.with], and marks the state as changed.
func (c *Cluster) change(f func()) {
	c.with(func() {
		f()
		c.dirty = true
	})
}

// flush processes state changes and wakes the waiting calls.
func (c *Cluster) flush() {
	if !c.dirty {
		return
	}
	c.dirty = false
	c.react()
	close(c.changed)
	c.changed = make(chan struct{})
}

// settle advances the state to now and runs all due events in order.
func (c *Cluster) settle(now time.Time) {
	if now.Year() < c.now.Year()-1 { // the clock of a synctest bubble starts in 2000
		panic("clustertest: the cluster was created outside this synctest bubble: call clustertest.New inside synctest.Test")
	}
	for now.After(c.now) { // the events up to c.now have already run
		t, ok := c.next()
		if !ok || t.After(now) {
			break
		}
		c.advance(t)
		c.fire()
		c.react()
		c.dirty = true
	}
	c.advance(now)
	c.flush()
}

// fire runs the events that are due.
func (c *Cluster) fire() {
	due := []event{}
	rest := c.events[:0:0]
	for _, e := range c.events {
		if e.at.After(c.now) {
			rest = append(rest, e)
		} else {
			due = append(due, e)
		}
	}
	c.events = rest
	for _, e := range due {
		if e.do != nil {
			e.do()
		}
	}
}

// next returns the time of the next scheduled event, election or replication step.
func (c *Cluster) next() (time.Time, bool) {
	var w wait
	for _, e := range c.events {
		w.until(e.at)
	}
	c.electionWakeups(&w)
	for _, p := range c.servers() {
		c.replicationWakeups(p, &w)
	}
	if w.set && !w.t.After(c.now) {
		w.t = c.now.Add(1) // the events at c.now have already run
	}
	return w.t, w.set
}

// advance moves the clock to t and replicates entries for the elapsed time.
func (c *Cluster) advance(t time.Time) {
	dt := t.Sub(c.now)
	if dt <= 0 {
		return
	}
	c.now = t
	for _, p := range c.servers() {
		c.replicate(p, dt.Seconds())
	}
}

// react runs state transitions until the state is stable.
func (c *Cluster) react() {
	for c.bootAll() || c.replicateAll() || c.updateLeader() || c.commitNext() || c.publishAll() || c.serveAll() {
	}
	c.updatePeerMetrics()
	c.recordQuorumLoss()
}

// wait holds the earliest time at which a blocked call should be tried again.
type wait struct {
	t   time.Time
	set bool
}

func (w *wait) until(t time.Time) {
	if !w.set || t.Before(w.t) {
		w.t, w.set = t, true
	}
}

// in schedules the next attempt for at most the given seconds after now.
func (w *wait) in(now time.Time, seconds float64) {
	if math.IsInf(seconds, 1) || seconds > math.MaxInt64/float64(time.Second)/2 {
		return
	}
	w.until(now.Add(time.Duration(math.Ceil(seconds*float64(time.Second))) + 1))
}

// errWait means that the response is not ready yet.
var errWait = errors.New("clustertest: no response yet")

// responder tries to respond to a call in the current state. Until it can, it returns errWait and
// sets the time of the next attempt in its argument.
type responder[T any] func(*wait) (T, error)

// await retries until there is a response or ctx ends.
func await[T any](ctx context.Context, c *Cluster, respond responder[T]) (T, error) {
	for {
		var zero T
		if ctx.Err() != nil {
			return zero, ctx.Err()
		}
		v, again, err := attempt(c, respond)
		if !errors.Is(err, errWait) {
			return v, err
		}
		again(ctx)
	}
}

// attempt tries once. If the response is not ready, it returns a function that waits for the next
// attempt.
func attempt[T any](c *Cluster, respond responder[T]) (T, func(context.Context), error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settle(time.Now())
	var w wait
	v, err := respond(&w)
	c.flush()
	if t, ok := c.next(); ok {
		w.until(t)
	}
	changed := c.changed
	return v, func(ctx context.Context) { w.sleep(ctx, changed) }, err
}

// sleep blocks until the time w.t, a state change or the end of ctx.
func (w *wait) sleep(ctx context.Context, changed <-chan struct{}) {
	var moment <-chan time.Time
	if w.set {
		timer := time.NewTimer(time.Until(w.t))
		defer timer.Stop()
		moment = timer.C
	}
	select {
	case <-ctx.Done():
	case <-changed:
	case <-moment:
	}
	if later, apart := ctx.Value(apart{}).(func() time.Duration); apart && ctx.Err() == nil {
		time.Sleep(later())
	}
}

type apart struct{}

// Apart returns a context in which each waiting call sleeps for later() after it wakes up.
// Otherwise the scheduler decides the order of calls that wait for the same event. Distinct delays
// make a test under testing/synctest reproducible.
func Apart(ctx context.Context, later func() time.Duration) context.Context {
	return context.WithValue(ctx, apart{}, later)
}
