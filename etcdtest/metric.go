package etcdtest

import (
	"context"
	"fmt"
	"net/http"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// Metric returns the sum of all series of a counter or gauge that have the given labels, passed as
// pairs of name and value. ok is false if no series matches, the metric is a histogram, or the
// request fails. Embedded servers share the metrics of the test process.
//
//	active, ok := leader.Metric("etcd_network_active_peers", "Remote", fmt.Sprintf("%x", id))
func (s *Server) Metric(name string, labels ...string) (value float64, ok bool) {
	s.c.tb.Helper()
	if len(labels)%2 != 0 {
		s.c.tb.Fatalf("etcdtest: metric %s: labels must be pairs of name and value: %q", name, labels)
	}
	families, err := s.metrics()
	if err != nil {
		return 0, false
	}
	for _, m := range families[name].GetMetric() {
		if m.GetHistogram() == nil && m.GetSummary() == nil && hasLabels(m, labels) {
			value += m.GetCounter().GetValue() + m.GetGauge().GetValue() + m.GetUntyped().GetValue()
			ok = true
		}
	}
	return value, ok
}

// direct has its own transport, because a test may replace the default one. Keep-alives are off, so
// that no connection outlives its server.
var direct = http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

func (s *Server) metrics() (families map[string]*dto.MetricFamily, err error) {
	err = withTimeout(s.c.ctx, responseTimeout, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.MetricsURL+"/metrics", nil)
		if err != nil {
			return err
		}
		resp, err := direct.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("metrics: %s", resp.Status)
		}
		parser := expfmt.NewTextParser(model.LegacyValidation)
		families, err = parser.TextToMetricFamilies(resp.Body)
		return err
	})
	return families, err
}

func hasLabels(m *dto.Metric, want []string) bool {
	has := map[string]string{}
	for _, l := range m.GetLabel() {
		has[l.GetName()] = l.GetValue()
	}
	for i := 0; i < len(want); i += 2 {
		if got, ok := has[want[i]]; !ok || got != want[i+1] {
			return false
		}
	}
	return true
}
