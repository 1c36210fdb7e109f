package metrics_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/examples/metrics"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const newURL = "http://d:2380"

func setup() (*clustertest.Cluster, *metrics.Collector, *prometheus.Registry) {
	registry := prometheus.NewPedanticRegistry()
	return clustertest.New("http://a:2380", "http://b:2380", "http://c:2380"), metrics.New(registry), registry
}

// scrape checks that the metrics follow the naming conventions and include the samples.
func scrape(t *testing.T, registry *prometheus.Registry, samples ...string) string {
	t.Helper()
	response := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
	text := response.Body.String()
	for _, sample := range samples {
		assert.Contains(t, text, "\netcdjoin_"+sample+"\n")
	}
	problems, err := promlint.New(response.Body).Lint()
	require.NoError(t, err)
	assert.Empty(t, problems)
	return text
}

func TestMetricsCountFailedAndSuccessfulJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, collector, registry := setup()
		config := member.Config{Observe: collector.Observe}
		config.Start = func(context.Context, member.StartSpec) error { return errors.New("disk full") }
		_, err := etcdjoin.Join(t.Context(), fake, "m4", newURL, config)
		require.ErrorIs(t, err, member.ErrHook)
		time.Sleep(time.Minute)
		failure := `operations_total{operation="join",reason="Hook",result="failure"} 1`
		assert.NotContains(t, scrape(t, registry, failure, "learner_age_seconds 0"), "success")

		config.Start = fake.Start
		_, err = etcdjoin.Join(t.Context(), fake, "m4", newURL, config)
		require.NoError(t, err)
		text := scrape(t, registry, failure, `operations_total{operation="join",reason="",result="success"} 1`,
			`operation_duration_seconds_bucket{operation="join",result="success",le="32"} 1`,
			"learner_age_seconds 0", "cluster_tolerated_failures 1")
		assert.Regexp(t, "\netcdjoin_warnings_total [1-9]", text) // the join warns of an even number of voters
	})
}

func TestEachOperationIsCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, collector, registry := setup()
		config := member.Config{Observe: collector.Observe, Start: fake.Start}
		j, err := learner.NewJoiner(fake, "m4", config)
		require.NoError(t, err)
		_, err = j.Add(t.Context(), newURL)
		require.NoError(t, err)
		require.NoError(t, j.Abort(t.Context(), newURL))
		_, err = j.Replace(t.Context(), 2, newURL)
		require.NoError(t, err)
		require.NoError(t, member.Remove(t.Context(), fake, 3, config))
		for _, verb := range []string{"add", "abort", "replace", "remove"} {
			scrape(t, registry, `operations_total{operation="`+verb+`",reason="",result="success"} 1`,
				`operation_duration_seconds_count{operation="`+verb+`",result="success"} 1`)
		}
		scrape(t, registry, "cluster_tolerated_failures 0", "learner_age_seconds 0")
	})
}

func TestLearnerGaugesKeepReportingUntilLearnerLeavesMemberList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, collector, registry := setup()
		collector.Observe(member.Event{Kind: member.Progressed, Member: &cluster.Member{ID: 9, Learner: true},
			Progress: &cluster.Progress{Index: 30, LeaderIndex: 100, Received: 4096}})
		time.Sleep(time.Minute)
		collector.ObserveCluster(cluster.Snapshot{})
		scrape(t, registry, "learner_age_seconds 60", "learner_lag_entries 70", "snapshot_received_bytes 4096", "cluster_tolerated_failures NaN")

		s, err := cluster.Look(t.Context(), fake)
		require.NoError(t, err)
		collector.ObserveCluster(s)
		scrape(t, registry, "learner_age_seconds 0", "learner_lag_entries 0", "snapshot_received_bytes 0", "cluster_tolerated_failures 1")
	})
}

func TestMonitoringDocListsExactlyTheExportedMetrics(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/monitoring.md")
	if errors.Is(err, os.ErrNotExist) {
		t.Skip("the docs are not part of this module")
	}
	require.NoError(t, err)
	registry := prometheus.NewRegistry()
	collector := metrics.New(registry)
	collector.Observe(member.Event{Kind: member.Found})
	collector.Observe(member.Event{Kind: member.Served})
	text := scrape(t, registry)
	for _, name := range regexp.MustCompile(`etcdjoin_\w+`).FindAllString(string(page), -1) {
		assert.Contains(t, text, "# TYPE "+name+" ")
	}
	for _, match := range regexp.MustCompile(`# TYPE (\w+)`).FindAllStringSubmatch(text, -1) {
		assert.Contains(t, string(page), "`"+match[1])
	}
}
