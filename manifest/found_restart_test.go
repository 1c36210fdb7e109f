package manifest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/member"
)

// The kubelet replaces the pod some time after its file has changed, and the new server exits.
func TestEnsureReportsExitAfterRestartAlthoughOldServerWasHealthy(t *testing.T) {
	h, exit := newFounderHost(t, "static pod"), &cluster.ExitError{Code: 1}
	var requestsAfterChange atomic.Int32
	metrics := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if h.file().state == existing && requestsAfterChange.Add(1) > 2 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "process_start_time_seconds 1")
	}))
	defer metrics.Close()
	h.config.MetricsURL = metrics.URL
	h.config.Exited = afterEachStart(exit)
	_, err := h.ensure(t.Context())
	assert.ErrorIs(t, err, exit)
}

func TestEnsureOfRunningUnitSucceedsAndWarnsOnlyIfRestartIsDeferred(t *testing.T) {
	for name, tc := range map[string]struct{ changed, restarts, warns bool }{
		"unchanged unit":    {},
		"immediate restart": {changed: true, restarts: true},
		"deferred restart":  {changed: true, warns: true}, // for example until a maintenance window
	} {
		t.Run(name, func(t *testing.T) {
			h, unitFile := foundedUnit(t)
			if tc.changed {
				h.spec.Unit.Program = "/opt/etcd"
			}
			var restarted atomic.Bool
			h.config = h.spec.Systemd(unitFile, func(_ context.Context, _ string, args ...string) error {
				restarted.CompareAndSwap(false, tc.restarts && args[0] == "restart")
				return nil
			})
			h.serveMetrics(t, func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprintln(w, "process_start_time_seconds", map[bool]int{false: 1, true: 2}[restarted.Load()])
			})
			var warnings string
			h.config.Exited, h.config.Observe = nil, func(e member.Event) { warnings += e.Text + "\n" }
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), kubeletReactsWithin/3)
				defer cancel()
				_, err := h.ensure(ctx)
				require.NoError(t, err)
			})
			assert.Equal(t, tc.warns, strings.Contains(warnings, unitFile+" has changed, but etcd was not restarted"), warnings)
		})
	}
}

func TestEnsureWarnsDefaultLoggerOnlyWithoutObserve(t *testing.T) {
	for want, observe := range map[bool]func(member.Event){true: nil, false: func(member.Event) {}} {
		h, unitFile := foundedUnit(t)
		h.spec.Unit.Program = "/opt/etcd"
		h.config = h.spec.Systemd(unitFile, func(context.Context, string, ...string) error { return nil })
		h.serveMetrics(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "process_start_time_seconds 1") })
		h.config.Exited, h.config.Observe = nil, observe
		log := wrap.DefaultLog(t)
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), kubeletReactsWithin/3)
			defer cancel()
			_, err := h.ensure(ctx)
			require.NoError(t, err)
		})
		assert.Equal(t, want, strings.Contains(log.String(), "etcd was not restarted"), log)
	}
}

// After "restart --no-block", the old server responds to two more requests. The new server exits.
func TestEnsureReportsExitAfterChangeOfOnlyUnit(t *testing.T) {
	h, unitFile := foundedUnit(t)
	var restarted atomic.Bool
	var requestsAfterRestart atomic.Int32
	metrics := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if restarted.Load() && requestsAfterRestart.Add(1) > 2 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "process_start_time_seconds 1")
	}))
	defer metrics.Close()
	h.spec.Unit.Program = "/opt/etcd"
	h.config = h.spec.Systemd(unitFile, func(_ context.Context, _ string, args ...string) error {
		restarted.CompareAndSwap(false, args[0] == "restart")
		return nil
	})
	exit := &cluster.ExitError{Code: 1}
	h.config.MetricsURL = metrics.URL
	h.config.Exited = afterEachStart(exit)
	_, err := h.ensure(t.Context())
	assert.ErrorIs(t, err, exit)
}
