package auth

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/pace"
)

// maxDoublings limits the pause between two passwords to eight times EndpointTimeout.
const maxDoublings = 6

// throttle spaces the passwords that a client sends. etcd finishes the hash of each one, even if its request has
// ended, so repetitions at a fixed rate would keep a slow server slow.
//
// A slow server looks like a hung one, so the next server must get the password too. But each password that is
// still without a response doubles the pause before the next one.
type throttle struct {
	mu         sync.Mutex
	unanswered []time.Time // when the passwords without a response were sent, oldest first
}

// await waits until the next password may be sent, or ctx ends. The caller calls end after the response.
func (t *throttle) await(ctx context.Context, endpointTimeout time.Duration) (end func(), err error) {
	for ctx.Err() == nil {
		if sent, ok := t.add(endpointTimeout / 8); ok {
			return func() { t.remove(sent) }, nil
		}
		pace.Sleep(ctx, 20*time.Millisecond) // a response can shorten the pause
	}
	return nil, ctx.Err()
}

// add records a password as sent, unless the pause after the last one still lasts.
func (t *throttle) add(firstPause time.Duration) (sent time.Time, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, last := time.Now(), len(t.unanswered)-1
	if last >= 0 && now.Sub(t.unanswered[last]) < firstPause<<min(last, maxDoublings) {
		return time.Time{}, false
	}
	t.unanswered = append(t.unanswered, now)
	return now, true
}

func (t *throttle) remove(sent time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.unanswered, sent.Equal)
	t.unanswered = slices.Delete(t.unanswered, i, i+1)
}
