// Package metrics exports the events of etcdjoin to Prometheus. Copy this file into your program:
//
//	collector := metrics.New(prometheus.DefaultRegisterer)
//	config.Observe = collector.Observe // config is your member.Config
//
// docs/reference/monitoring.md describes the metrics and has alert rules.
package metrics

import (
	"maps"
	"math"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// Collector holds the metrics of one cluster. It is safe for concurrent use.
type Collector struct {
	operations *prometheus.CounterVec
	duration   *prometheus.HistogramVec
	warnings   prometheus.Counter
	tolerated  prometheus.Gauge

	mu       sync.Mutex
	started  map[string]time.Time // by verb and member name
	learners map[cluster.ID]*learnerState
}

type learnerState struct {
	firstSeen time.Time
	progress  cluster.Progress
}

// New returns a collector that is registered with r. It panics if r has one already.
func New(r prometheus.Registerer) *Collector {
	with := promauto.With(r)
	c := &Collector{
		operations: with.NewCounterVec(prometheus.CounterOpts{
			Name: "etcdjoin_operations_total", Help: "Finished membership operations.",
		}, []string{"operation", "result", "reason"}),
		duration: with.NewHistogramVec(prometheus.HistogramOpts{
			Name: "etcdjoin_operation_duration_seconds", Help: "Duration of finished membership operations.",
			Buckets: prometheus.ExponentialBuckets(0.5, 2, 14),
		}, []string{"operation", "result"}),
		warnings: with.NewCounter(prometheus.CounterOpts{
			Name: "etcdjoin_warnings_total", Help: "Warnings during membership operations.",
		}),
		tolerated: with.NewGauge(prometheus.GaugeOpts{
			Name: "etcdjoin_cluster_tolerated_failures", Help: "Voters that can fail without loss of the quorum; NaN if unknown.",
		}),
		started:  map[string]time.Time{},
		learners: map[cluster.ID]*learnerState{},
	}
	c.tolerated.Set(math.NaN())
	gauge := func(name, help string, value func(*learnerState) float64) {
		with.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return c.highest(value) })
	}
	gauge("etcdjoin_learner_lag_entries", "Highest number of raft entries that a learner has yet to apply.",
		func(l *learnerState) float64 { return float64(l.progress.Lag()) })
	gauge("etcdjoin_learner_age_seconds", "Time since this process first saw the oldest learner.",
		func(l *learnerState) float64 { return time.Since(l.firstSeen).Seconds() })
	gauge("etcdjoin_snapshot_received_bytes", "Highest number of bytes that a learner has received from its peers.",
		func(l *learnerState) float64 { return float64(l.progress.Received) })
	return c
}

// Observe records an event. It is the Observe hook of [member.Config].
func (c *Collector) Observe(e member.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.Voters > 0 {
		c.tolerated.Set(float64(e.Margin))
	}
	op := string(e.Verb)
	if e.Verb != member.VerbPromote { // during a promotion the name may change: an unstarted learner has none
		op += " " + e.Name
	}
	switch {
	case e.Kind == member.Found:
		c.started[op] = e.At
	case e.Kind == member.Promoting && c.started[op].IsZero(): // a Promoter emits no Found event
		c.started[op] = c.track(e.Member.ID).firstSeen
	case e.Kind == member.Warned:
		c.warnings.Inc()
	case e.Kind == member.Failed:
		c.finish(op, e, "failure")
	case succeeded(e):
		c.finish(op, e, "success")
	}
	switch m := e.Member; {
	case m == nil || m.ID == 0:
	case !m.Learner || e.Kind == member.Removing:
		delete(c.learners, m.ID)
	case e.Kind == member.Progressed:
		c.track(m.ID).progress = *e.Progress
	case e.Kind == member.Found || e.Kind == member.Added:
		c.track(m.ID)
	}
}

// ObserveCluster keeps the gauges current between operations. Pass the result of [cluster.Look],
// or the zero Snapshot if that failed, and the report of a [learner.Promoter] if there is one.
func (c *Collector) ObserveCluster(s cluster.Snapshot, report ...learner.Tended) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(s.Members) == 0 {
		c.tolerated.Set(math.NaN())
		return
	}
	c.tolerated.Set(float64(s.Margin()))
	for _, m := range s.Learners() {
		l := c.track(m.ID)
		l.progress.Index, l.progress.LeaderIndex = m.Status.Applied, s.Index
	}
	for _, t := range report {
		c.track(t.Member.ID).progress = t.Progress
	}
	maps.DeleteFunc(c.learners, func(id cluster.ID, _ *learnerState) bool {
		m, _ := s.ByID(id)
		return !m.Learner
	})
}

// succeeded reports whether e shows that its operation has reached its goal.
func succeeded(e member.Event) bool {
	switch e.Verb {
	case member.VerbAdd:
		return e.Kind == member.Starting
	case member.VerbRemove, member.VerbLeave, member.VerbAbort:
		return e.Kind == member.Removed
	}
	return e.Kind == member.Served || e.Kind == member.Ready
}

func (c *Collector) finish(op string, e member.Event, result string) {
	c.operations.WithLabelValues(string(e.Verb), result, string(member.ReasonOf(e.Err))).Inc()
	if started, ok := c.started[op]; ok {
		c.duration.WithLabelValues(string(e.Verb), result).Observe(e.At.Sub(started).Seconds())
		delete(c.started, op)
	}
}

func (c *Collector) track(id cluster.ID) *learnerState {
	if c.learners[id] == nil {
		c.learners[id] = &learnerState{firstSeen: time.Now()}
	}
	return c.learners[id]
}

func (c *Collector) highest(value func(*learnerState) float64) (highest float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range c.learners {
		highest = max(highest, value(l))
	}
	return highest
}
