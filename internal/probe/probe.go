package probe

import (
	"context"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v4"
)

// Patience bounds one pending request of a probe.
const Patience = 20 * time.Second

// Probe sends one request to one server on demand, one at a time, until its context ends. A caller
// can wait for the next response, or read the last one and its age. So a dead or hung server does
// not block callers, and a pending request completes as soon as the port opens.
type Probe[T any] struct {
	request func(context.Context) (T, error)
	changed func()          // called on a success after a failure
	eager   backoff.BackOff // pauses for automatic retries; nil disables them

	kick chan struct{} // triggers the next request; capacity 1
	mu   sync.Mutex
	last Answer[T]
	done chan struct{} // closed when the request under way, or the next one, ends
}

// Answer is the latest result of a probe.
type Answer[T any] struct {
	Value   T         // of the last success
	At      time.Time // of the last success; zero: never
	Err     error     // of the last request; nil if it succeeded
	Asked   time.Time // when the pending request was sent; zero if idle
	Refused int       // requests that have failed since the last success
}

// New starts a probe that runs until ctx ends. wg tracks its goroutine.
func New[T any](ctx context.Context, wg *sync.WaitGroup, changed func(), eager backoff.BackOff, request func(context.Context) (T, error)) *Probe[T] {
	p := &Probe[T]{request: request, changed: changed, eager: eager, kick: make(chan struct{}, 1), done: make(chan struct{})}
	wg.Go(func() { p.run(ctx) })
	return p
}

func (p *Probe[T]) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.kick:
		}
		for again := true; again && ctx.Err() == nil; {
			again = p.once(ctx)
		}
	}
}

// once makes one request. A request that failed after a long wait is repeated immediately, because
// waiting for a port to open or for data to arrive is cheap.
func (p *Probe[T]) once(ctx context.Context) (again bool) {
	asked := p.send()
	v, err := p.request(ctx)
	if ctx.Err() != nil {
		return false
	}
	p.recordResult(v, err)
	if err != nil && p.eager != nil {
		return pause(ctx, p.eager.NextBackOff())
	}
	return err != nil && time.Since(asked) > time.Second
}

// send marks a request as pending. That request serves all earlier calls of Request.
func (p *Probe[T]) send() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.kick:
	default:
	}
	p.last.Asked = time.Now()
	return p.last.Asked
}

// pause waits for d. It returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

func (p *Probe[T]) recordResult(v T, err error) {
	p.mu.Lock()
	news := err == nil && (p.last.Err != nil || p.last.At.IsZero())
	p.last.Err, p.last.Asked = err, time.Time{}
	if err == nil {
		p.last.Value, p.last.At, p.last.Refused = v, time.Now(), 0
	} else {
		p.last.Refused++
	}
	close(p.done)
	p.done = make(chan struct{})
	p.mu.Unlock()
	if news {
		p.changed()
	}
}

// Request sends the request unless one is pending. The returned channel is closed when that request
// ends.
func (p *Probe[T]) Request() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.Asked.IsZero() {
		select {
		case p.kick <- struct{}{}:
		default:
		}
	}
	return p.done
}

func (p *Probe[T]) Latest() Answer[T] {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last
}

// Live reports whether the last request was answered and none has been pending
// for longer than patience since.
func (a Answer[T]) Live(patience time.Duration) bool {
	return !a.At.IsZero() && a.Err == nil && (a.Asked.IsZero() || time.Since(a.Asked) < patience)
}
