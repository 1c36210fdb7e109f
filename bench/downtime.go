package main

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// probePause is the pause between two reads that measure a downtime. A shorter one would take CPU time from the servers.
const probePause = 5 * time.Millisecond

// longestOutage runs do, and returns the longest time between two successes of serves. It waits for
// one success before do, and for one after it. The result is invalid if ctx has ended.
func longestOutage(ctx context.Context, serves func(context.Context) bool, do func()) (longest time.Duration) {
	_ = eachMillisecond(ctx, func() bool { return serves(ctx) })
	last := time.Now()
	var done atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(probePause) {
			final := done.Load()
			if serves(ctx) {
				longest, last = max(longest, time.Since(last)), time.Now()
				if final {
					return
				}
			}
		}
	})
	do()
	done.Store(true)
	wg.Wait()
	return longest
}
