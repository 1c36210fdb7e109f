package etcdtest

import (
	"context"
	"fmt"
	"time"
)

const (
	pollEvery      = 20 * time.Millisecond
	attemptTimeout = 2 * time.Second
	// responseTimeout limits a request that is sent only once. It allows for a busy machine.
	responseTimeout = time.Minute
)

// poll retries until try succeeds or ctx ends. The error then includes the last error of try.
// A timeout does not replace an earlier error, which is more useful.
func poll(ctx context.Context, try func(context.Context) error) error {
	return pollFrom(ctx, attemptTimeout, try)
}

// pollFrom is like poll with the given timeout for the first attempt. Later timeouts grow with the
// elapsed time, to allow for slow machines.
func pollFrom(ctx context.Context, first time.Duration, try func(context.Context) error) error {
	var last error
	for began := time.Now(); ; {
		err := withTimeout(ctx, max(first, time.Since(began)), try)
		if err == nil {
			return nil
		}
		if last == nil || !isTimeout(err) {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w, last error: %w", context.Cause(ctx), last)
		case <-time.After(max(pollEvery, time.Since(began)/20)): // back off, because attempts are expensive
		}
	}
}

func withTimeout(ctx context.Context, d time.Duration, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return do(ctx)
}
