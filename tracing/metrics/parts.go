package metrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// partSeconds is a counter whose pending samples are added before each scrape.
type partSeconds struct {
	*prometheus.CounterVec
	flush atomic.Pointer[func()]
}

func newPartSeconds(b builder) *partSeconds {
	p := &partSeconds{CounterVec: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "sluice_request_part_seconds_total",
		Help: "Time that unary requests spent waiting or working in each step, estimated from a sample.",
	}, []string{"part", "state"})}
	b.registry.MustRegister(p)
	return p
}

// Collect implements prometheus.Collector.
func (p *partSeconds) Collect(out chan<- prometheus.Metric) {
	if flush := p.flush.Load(); flush != nil {
		(*flush)()
	}
	p.CounterVec.Collect(out)
}

// PartSeconds returns sluice_request_part_seconds_total{part,state}. Every scrape calls flush before it reads them.
func (m *TraceMetrics) PartSeconds(flush func()) *prometheus.CounterVec {
	m.parts.flush.Store(&flush)
	return m.parts.CounterVec
}
