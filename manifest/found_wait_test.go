package manifest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/tests/hints"
	"github.com/etcdjoin/etcdjoin/member"
)

// servesAfter delays the health of etcd after each start. Call it in virtual time.
func (h *founderHost) servesAfter(t *testing.T, delay time.Duration) {
	start := h.config.Start
	h.config.Start = func(ctx context.Context, s member.StartSpec) error {
		err := start(ctx, s)
		h.healthy.Store(false)
		timer := time.AfterFunc(delay, func() { h.healthy.Store(true) })
		t.Cleanup(func() { timer.Stop() })
		return err
	}
}

// The supervisor reports the same exit before and after the start.
func TestEnsureIgnoresExitOfEarlierRun(t *testing.T) {
	for name, tc := range map[string]struct {
		exit  cluster.ExitError
		delay time.Duration
		fails bool
	}{
		"with its time":                  {exit: cluster.ExitError{Ended: time.Unix(1, 0)}, delay: 20 * time.Second},
		"with a timestamp in its output": {exit: cluster.ExitError{Output: "2020-01-02T03:04:05.678Z no such file"}, delay: 20 * time.Second},
		"without a time":                 {delay: time.Second},
		"without a time, but lasting":    {delay: 20 * time.Second, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newFounderHost(t, "config file")
			h.config.Exited = func(context.Context) *cluster.ExitError { return &tc.exit }
			synctest.Test(t, func(t *testing.T) {
				h.servesAfter(t, tc.delay)
				if _, err := h.ensure(t.Context()); tc.fails {
					assert.ErrorIs(t, err, &tc.exit)
				} else {
					assert.NoError(t, err)
				}
			})
		})
	}
}

func TestEnsureReturnsAtDeadlineIfExitedHookHangs(t *testing.T) {
	for _, starts := range []int{0, 1} { // before the hook hangs
		h := newFounderHost(t, "config file")
		synctest.Test(t, func(t *testing.T) {
			h.servesAfter(t, time.Hour)
			h.config.Exited = func(context.Context) *cluster.ExitError {
				if len(h.states) == starts {
					<-t.Context().Done()
				}
				return nil
			}
			_, err := h.ensure(t.Context())
			require.ErrorIs(t, err, context.DeadlineExceeded)
			assert.True(t, member.Retryable(err), err)
		})
	}
}

func TestEnsureFailsAfterStallTimeoutIfEtcdNeverResponds(t *testing.T) {
	h := newFounderHost(t, "config file")
	h.config.StallTimeout, h.config.ConnectTimeout = 20*time.Second, time.Second
	synctest.Test(t, func(t *testing.T) {
		h.servesAfter(t, time.Hour)
		began := time.Now()
		_, err := h.ensure(t.Context())
		require.ErrorIs(t, err, member.ErrStalled)
		assert.NotErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, h.config.StallTimeout, time.Since(began))
		assert.True(t, member.Retryable(err), err)
		assert.ErrorContains(t, err, "503 Service Unavailable. Next: read etcd's log")
		assert.NoError(t, hints.Check(err))
	})
}

func TestEnsureOutlastsStallTimeoutOnlyWhileFounderAppliesItsLog(t *testing.T) {
	const entries = 200
	for name, tc := range map[string]struct {
		perRead     int
		otherServer bool
		want        error
	}{
		"the index rises":                 {perRead: 2},
		"the index stands still":          {want: member.ErrStalled},
		"the index of another etcd rises": {perRead: 2, otherServer: true, want: member.ErrStalled},
	} {
		t.Run(name, func(t *testing.T) {
			h, applied := newFounderHost(t, "config file"), 1
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch id := h.file().memberID; {
				case r.URL.Path == "/metrics":
					applied += tc.perRead
					writeServerIDs(w, map[bool]cluster.ID{false: id, true: 7}[tc.otherServer])
					fmt.Fprintf(w, "etcd_server_proposals_applied_total %e\netcd_server_proposals_committed_total %d\n", float64(applied), entries)
				case applied < entries:
					w.WriteHeader(http.StatusServiceUnavailable)
				}
			}))
			defer server.Close()
			h.config.MetricsURL, h.config.StallTimeout = server.URL, 10*time.Second
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				_, err := Founding{Name: joiner.Name, PeerURLs: joiner.PeerURLs}.Ensure(t.Context(), h.config)
				require.ErrorIs(t, err, tc.want)
				assert.GreaterOrEqual(t, time.Since(began), h.config.StallTimeout)
			})
		})
	}
}

// recordKinds returns the kinds of the config's events, without immediate repetitions.
func recordKinds(config *member.Config) func() []member.Kind {
	var kinds []member.Kind
	config.Observe = func(e member.Event) { kinds = append(kinds, e.Kind) }
	return func() []member.Kind { return slices.Compact(slices.Clone(kinds)) }
}

func TestEnsureReportsEachStartWithItsProgress(t *testing.T) {
	h := newFounderHost(t, "config file")
	kinds := recordKinds(&h.config)
	synctest.Test(t, func(t *testing.T) {
		h.servesAfter(t, 5*time.Second)
		_, err := h.ensure(t.Context())
		require.NoError(t, err)
	})
	start := []member.Kind{member.Starting, member.Started, member.Progressed, member.Waiting, member.Progressed}
	assert.Equal(t, slices.Concat(start, start, []member.Kind{member.Served}), kinds())
}

func TestEnsureReportsArchivedDataAndItsFailure(t *testing.T) {
	h := newPackageHost(t)
	kinds := recordKinds(&h.config)
	require.ErrorIs(t, h.ensure(t.Context()), errStartCalled)
	withoutWarnings := slices.DeleteFunc(kinds(), func(k member.Kind) bool { return k == member.Warned })
	assert.Equal(t, []member.Kind{member.Archived, member.Starting, member.Failed}, withoutWarnings)
}

func TestErrorOfEnsureIsRetryableOnlyIfItsContextHasEnded(t *testing.T) {
	// Each function lets one step fail with the error of fail.
	for name, inject := range map[string]func(h *packageHost, fail func() error){
		"the Start hook": func(h *packageHost, fail func() error) {
			h.config.Start = func(context.Context, member.StartSpec) error { return fail() }
		},
		"the stop hook": func(h *packageHost, fail func() error) { h.duringStop = func() { h.stopErr = fail() } },
		"the check that the data is unused": func(h *packageHost, fail func() error) {
			h.duringChecks = func() { h.historyErr = fail() }
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPackageHost(t)
			ctx, cancel := context.WithCancel(t.Context())
			inject(h, func() error { cancel(); return ctx.Err() })
			err := h.ensure(ctx)
			require.ErrorIs(t, err, context.Canceled)
			assert.True(t, member.Retryable(err), err)

			h = newPackageHost(t)
			inject(h, func() error { return context.DeadlineExceeded }) // a time limit of that step
			err = h.ensure(t.Context())
			require.True(t, errors.Is(err, member.ErrHook) || errors.Is(err, member.ErrForeignData), err)
			assert.False(t, member.Retryable(err), err)
		})
	}
}
