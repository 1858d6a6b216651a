package metrics

import (
	"maps"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// blameSeconds is sluice_request_blame_seconds_total, in a form that the advice can read every second.
type blameSeconds struct {
	desc *prometheus.Desc

	mu      sync.Mutex // guards seconds: the tracer writes, scrapes and the advice read
	seconds map[string]float64
}

func newBlameSeconds(b builder) *blameSeconds {
	s := &blameSeconds{seconds: map[string]float64{}, desc: prometheus.NewDesc("sluice_request_blame_seconds_total",
		"Time of key-value and lease requests by verdict and responsible member, estimated from a sample.",
		[]string{"blame", "where"}, nil)}
	b.registry.MustRegister(s)
	return s
}

func (s *blameSeconds) read() map[string]float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.seconds)
}

// Describe implements prometheus.Collector.
func (s *blameSeconds) Describe(out chan<- *prometheus.Desc) { out <- s.desc }

// Collect implements prometheus.Collector.
func (s *blameSeconds) Collect(out chan<- prometheus.Metric) {
	for key, seconds := range s.read() {
		blame, where, _ := strings.Cut(key, " ")
		out <- prometheus.MustNewConstMetric(s.desc, prometheus.CounterValue, seconds, blame, where)
	}
}

// AddBlame counts request time for a verdict about a member.
func (m *TraceMetrics) AddBlame(blame, where string, seconds float64) {
	if s := m.blame; s != nil { // a program may supply only the older counters
		s.mu.Lock()
		defer s.mu.Unlock()
		s.seconds[blame+" "+strings.ToValidUTF8(where, "?")] += seconds
	}
}

// Blame returns the totals of AddBlame. A key is the verdict, a space and the member's name.
func (m *TraceMetrics) Blame() map[string]float64 {
	if m.blame == nil {
		return nil
	}
	return m.blame.read()
}

// WatchEvents returns the number of events that the member has delivered to watchers.
func (m *TraceMetrics) WatchEvents() float64 {
	if m.member == nil {
		return 0
	}
	return Value(m.member.Events)
}
