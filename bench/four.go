package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	joiners   = 4
	allVoting = "until all are voters"
)

// runFour starts four joins at once. etcd allows one learner at a time, and accepts the next
// one only after all voters have been connected for five seconds.
func runFour(b *bench) {
	for range b.rounds(1, 3) {
		for _, w := range []method{ours, safe} {
			b.apart(func(b *bench) { b.joinFour("four joiners at once", w) })
		}
	}
}

func (b *bench) joinFour(scenario string, w method) {
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	defer cancel()
	c := b.start(1)
	began := time.Now()
	errs, voting := make([]error, joiners), make([]time.Time, joiners)
	var wg sync.WaitGroup
	for i := range joiners {
		h := b.newHost(c, c.NewServer(fmt.Sprintf("joiner-%d", i+1)))
		wg.Go(func() {
			m, err := w.join(ctx, nearby(c), h)
			errs[i], voting[i] = err, m.promoted
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		b.lost(scenario, w, err)
		return
	}
	last := began
	for _, at := range voting {
		if at.After(last) {
			last = at
		}
	}
	b.result.add(scenario, allVoting, "ms", w, ms(last.Sub(began)))
}
