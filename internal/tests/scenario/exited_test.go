package scenario_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// The supervisor keeps reporting the exit of the old process, as a container's last state does.
func TestJoinIgnoresStaleExitReport(t *testing.T) {
	for name, kind := range map[string]string{
		"panic after data loss": "panic: tocommit(13) is out of range [lastIndex(0)]",
		"port in use":           "listen tcp 10.0.0.1:2380: bind: address already in use",
		"no output":             "",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				_, err := join(timeoutContext(t, 10*time.Minute), fake, d, "new", func(c *member.Config) {
					c.Exited = func(context.Context) *cluster.ExitError { return &cluster.ExitError{Code: 2, Output: kind} }
				})
				require.NoError(t, err)
				assert.Len(t, fake.Writes(), 2, "expected one add and one promotion")
			})
		})
	}
}

// The Exited hook keeps reporting an earlier run's exit, with a log line that has a timestamp. The new
// server boots slowly, or the hook returns nil once.
func TestJoinIgnoresOldExitReportWhileServerBoots(t *testing.T) {
	for name, tc := range map[string]struct {
		output    string
		boot      time.Duration // 0 if the server never starts
		missingAt int           // number of the Exited call that returns nil
	}{
		"port in use":              {`"error":"address already in use"}`, 20 * time.Second, 0},
		"panic after data loss":    {"}\npanic: tocommit(13) is out of range [lastIndex(0)]", 20 * time.Second, 0},
		"outdated initial cluster": {`"error":"member count is unequal"}`, 20 * time.Second, 0},
		"report is missing once":   {`"error":"address already in use"}`, 3 * time.Second, 3},
		"new server never starts":  {`"error":"address already in use"}`, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				calls, starts := 0, 0
				_, err := join(timeoutContext(t, 10*time.Minute), fake, d, "new", func(c *member.Config) {
					start := c.Start
					c.Start = func(ctx context.Context, spec member.StartSpec) error {
						if starts++; starts == 1 && tc.boot != 0 {
							time.AfterFunc(tc.boot, func() { _ = start(context.WithoutCancel(ctx), spec) })
						}
						return nil
					}
					c.Exited = func(context.Context) *cluster.ExitError {
						if calls++; calls == tc.missingAt {
							return nil
						}
						return &cluster.ExitError{Code: 1, Output: `{"level":"fatal","ts":"2026-12-21T11:00:00.123456Z","msg":"discovery failed",` + tc.output}
					}
				})
				if tc.boot == 0 {
					require.ErrorIs(t, err, member.ErrStalled)
					assert.ErrorContains(t, err, "last error: etcd exited with code 1")
					return
				}
				require.NoError(t, err)
				assert.Len(t, fake.Writes(), 2, "expected one add and one promotion")
			})
		})
	}
}

// A supervisor that polls every five seconds can report an earlier run's exit after the new start.
func TestExitTimeDistinguishesEarlierRunFromCurrentRun(t *testing.T) {
	for name, tc := range map[string]struct {
		ended        time.Duration // time of the exit, relative to the start
		wholeSeconds bool          // the time is reported in whole seconds
		currentRun   bool
	}{
		"exit just before the start":                       {-100 * time.Millisecond, false, false},
		"exit a second before the start, in whole seconds": {-time.Second, true, false},
		"exit just after the start":                        {100 * time.Millisecond, false, true},
		"exit just after the start, in whole seconds":      {100 * time.Millisecond, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				var reported atomic.Pointer[cluster.ExitError]
				_, err := join(timeoutContext(t, 10*time.Minute), fake, d, "new", func(c *member.Config) {
					start := c.Start
					c.Start = func(ctx context.Context, spec member.StartSpec) error {
						exit := &cluster.ExitError{Code: 137, Ended: time.Now().Add(tc.ended)}
						if tc.wholeSeconds {
							exit.Ended = exit.Ended.Truncate(time.Second)
						}
						time.AfterFunc(time.Second, func() { reported.Store(exit) })
						time.AfterFunc(10*time.Second, func() { _ = start(context.WithoutCancel(ctx), spec) })
						return nil
					}
					c.Exited = func(context.Context) *cluster.ExitError { return reported.Load() }
				})
				if tc.currentRun {
					var exit *cluster.ExitError
					require.ErrorAs(t, err, &exit)
					return
				}
				require.NoError(t, err)
				assert.Len(t, fake.Writes(), 2, "expected one add and one promotion")
			})
		})
	}
}
