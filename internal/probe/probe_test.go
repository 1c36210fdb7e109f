package probe_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cenkalti/backoff/v4"
	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/internal/probe"
)

func TestProbeMergesRequestWithScheduledRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		var requests atomic.Int32
		p := probe.New(ctx, &wg, func() {}, backoff.NewConstantBackOff(time.Second), func(context.Context) (int32, error) {
			if requests.Add(1) == 1 {
				return 0, errors.New("not yet")
			}
			return requests.Load(), nil
		})
		p.Request()
		synctest.Wait()
		answered := p.Request() // during the pause before the retry
		<-answered
		time.Sleep(time.Minute)
		assert.EqualValues(t, 2, requests.Load())
		assert.EqualValues(t, 2, p.Latest().Value)

		<-p.Request()
		assert.EqualValues(t, 3, p.Latest().Value, "a later call must send a new request")
	})
}

func TestIdleProbeHasNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wg sync.WaitGroup
		p := probe.New(t.Context(), &wg, func() {}, nil, func(context.Context) (int, error) { return 1, nil })
		for range 2 {
			answered := p.Request()
			wg.Wait() // synctest reports a deadlock if the goroutine remains
			<-answered
		}
		assert.Equal(t, 1, p.Latest().Value)
	})
}

func TestProbeSendsNoRequestAfterContextEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	p := probe.New(ctx, &wg, func() {}, nil, func(context.Context) (int, error) { return 1, nil })
	cancel()
	p.Request()
	wg.Wait()
	assert.Zero(t, p.Latest())
}
