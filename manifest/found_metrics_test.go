package manifest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestEnsureSucceedsIfMetricsNameFounderOrNoServer(t *testing.T) {
	for name, respond := range map[string]func(w http.ResponseWriter, own cluster.ID){
		"the founder":          func(w http.ResponseWriter, own cluster.ID) { writeServerIDs(w, own) },
		"two embedded servers": func(w http.ResponseWriter, own cluster.ID) { writeServerIDs(w, 7, own) },
		"no ID":                func(http.ResponseWriter, cluster.ID) {},
		"unreadable metrics":   func(w http.ResponseWriter, _ cluster.ID) { w.WriteHeader(http.StatusForbidden) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newFounderHost(t, "systemd")
			h.serveMetrics(t, func(w http.ResponseWriter, _ *http.Request) { respond(w, h.file().memberID) })
			founded, err := h.ensure(t.Context())
			require.NoError(t, err)
			assert.True(t, founded)
		})
	}
}

func TestEnsureFailsIfAnotherEtcdHasMetricsPort(t *testing.T) {
	h, exit := newFounderHost(t, "systemd"), &cluster.ExitError{Code: 1}
	h.serveMetrics(t, func(w http.ResponseWriter, _ *http.Request) { writeServerIDs(w, 7) })
	h.config.Exited = afterEachStart(exit)
	_, err := h.ensure(t.Context())
	require.ErrorIs(t, err, exit)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	h.config.Exited = nil
	h.config.Observe = func(e member.Event) {
		if e.Kind == member.Progressed {
			cancel()
		}
	}
	_, err = h.ensure(ctx)
	assert.ErrorContains(t, err, "another etcd responds at "+h.config.MetricsURL, "the error must name the cause if the exit is unknown")
}

func TestEnsureFailsIfContextEndsBeforeServerIsIdentified(t *testing.T) {
	h := newFounderHost(t, "systemd")
	_, err := h.ensure(t.Context())
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	h.healthy.Store(false) // until the Start hook has run
	h.serveMetrics(t, func(_ http.ResponseWriter, r *http.Request) {
		if h.healthy.Load() {
			cancel()
			<-r.Context().Done()
		}
	})
	_, err = h.ensure(ctx)
	assert.ErrorIs(t, err, context.Canceled)
}

func TestEnsureWithoutMetricsURLSucceedsOnlyIfClientPortResponds(t *testing.T) {
	exit := &cluster.ExitError{Code: 1}
	for status, want := range map[int]error{http.StatusOK: nil, http.StatusServiceUnavailable: exit} {
		clientPort := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		defer clientPort.Close()
		h := newFounderHost(t, "existing pod")
		path := h.config.HostFile.(*hostFile).path
		pod, err := Edit(StaticPod, path, []byte(read(t, path)), map[string]string{"listen-client-urls": clientPort.URL, "advertise-client-urls": clientPort.URL})
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, pod, 0o600))
		writeFoundersLog(t, h.spec.DataDir, "")
		h.config.MetricsURL, h.config.SkipSeal = "", true
		h.config.Exited = afterEachStart(exit)
		_, err = h.ensure(t.Context())
		assert.ErrorIs(t, err, want, status)
	}
}

func TestEnsureReportsExitAtOnceIfFounderMovesToMetricsPortOfOtherEtcd(t *testing.T) {
	h, unitFile := foundedUnit(t)
	h.serveMetrics(t, func(w http.ResponseWriter, _ *http.Request) {
		writeServerIDs(w, 7)
		fmt.Fprintln(w, "process_start_time_seconds 1")
	})
	h.spec.MetricsURLs = []string{h.config.MetricsURL}
	h.config = h.spec.Systemd(unitFile, func(context.Context, string, ...string) error { return nil })
	exit := &cluster.ExitError{Code: 1}
	h.config.Exited = afterEachStart(exit)
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := h.ensure(t.Context())
		assert.ErrorIs(t, err, exit)
		assert.Less(t, time.Since(began), time.Second)
	})
}
