package learner_test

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
		"a crash of a lost log": "panic: tocommit(13) is out of range [lastIndex(0)]",
		"a port that was taken": "listen tcp 10.0.0.1:2380: bind: address already in use",
		"no word of why":        "",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				_, err := join(inTime(t, 10*time.Minute), fake, d, "new", func(c *member.Config) {
					c.Exited = func(context.Context) *cluster.ExitError { return &cluster.ExitError{Code: 2, Output: kind} }
				})
				require.NoError(t, err)
				assert.Len(t, fake.Writes(), 2, "added, promoted")
			})
		})
	}
}

// The old report contains a timestamp. The new server boots slowly, or the report is unreadable
// once.
func TestJoinIgnoresOldExitReportWhileServerBoots(t *testing.T) {
	for name, tc := range map[string]struct {
		words  string
		boot   time.Duration // 0: nothing is started
		unread int           // number of the Exited call that returns nil
	}{
		"a port that was taken":  {`"error":"address already in use"}`, 20 * time.Second, 0},
		"a crash of a lost log":  {"}\npanic: tocommit(13) is out of range [lastIndex(0)]", 20 * time.Second, 0},
		"it came too early":      {`"error":"member count is unequal"}`, 20 * time.Second, 0},
		"it cannot be read once": {`"error":"address already in use"}`, 3 * time.Second, 3},
		"nothing comes after it": {`"error":"address already in use"}`, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				calls, starts := 0, 0
				_, err := join(inTime(t, 10*time.Minute), fake, d, "new", func(c *member.Config) {
					start := c.Start
					c.Start = func(ctx context.Context, spec member.StartSpec) error {
						if starts++; starts == 1 && tc.boot != 0 {
							time.AfterFunc(tc.boot, func() { _ = start(context.WithoutCancel(ctx), spec) })
						}
						return nil
					}
					c.Exited = func(context.Context) *cluster.ExitError {
						if calls++; calls == tc.unread {
							return nil
						}
						return &cluster.ExitError{Code: 1, Output: `{"level":"fatal","ts":"2026-12-21T11:00:00.123456Z","msg":"discovery failed",` + tc.words}
					}
				})
				if tc.boot == 0 {
					require.ErrorIs(t, err, member.ErrStalled)
					assert.ErrorContains(t, err, "last error: etcd exited with code 1")
					return
				}
				require.NoError(t, err)
				assert.Len(t, fake.Writes(), 2, "added, promoted")
			})
		})
	}
}

// A supervisor that polls every five seconds can report an earlier run's exit after the new start.
func TestExitTimeDistinguishesEarlierRunFromCurrentRun(t *testing.T) {
	for name, tc := range map[string]struct {
		ended time.Duration // after the start
		whole bool          // the time is reported in whole seconds
		ours  bool
	}{
		"a moment before":           {-100 * time.Millisecond, false, false},
		"a second before, in whole": {-time.Second, true, false},
		"a moment after":            {100 * time.Millisecond, false, true},
		"a moment after, in whole":  {100 * time.Millisecond, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				var told atomic.Pointer[cluster.ExitError]
				_, err := join(inTime(t, 10*time.Minute), fake, d, "new", func(c *member.Config) {
					start := c.Start
					c.Start = func(ctx context.Context, spec member.StartSpec) error {
						exit := &cluster.ExitError{Code: 137, Ended: time.Now().Add(tc.ended)}
						if tc.whole {
							exit.Ended = exit.Ended.Truncate(time.Second)
						}
						time.AfterFunc(time.Second, func() { told.Store(exit) })
						time.AfterFunc(10*time.Second, func() { _ = start(context.WithoutCancel(ctx), spec) })
						return nil
					}
					c.Exited = func(context.Context) *cluster.ExitError { return told.Load() }
				})
				if tc.ours {
					var exit *cluster.ExitError
					require.ErrorAs(t, err, &exit)
					return
				}
				require.NoError(t, err)
				assert.Len(t, fake.Writes(), 2, "added, promoted")
			})
		})
	}
}
