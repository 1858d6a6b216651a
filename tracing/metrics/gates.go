package metrics

import (
	"maps"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"sluice/mailbox"
)

// gates collects the meters of the limits that can make work wait.
type gates struct {
	mu    sync.Mutex // guards reads: AddGate writes, scrapes and the page read
	reads map[string]func() mailbox.GateStats
}

// AddGate registers a gate under sluice_gate_*, replacing any of the same name. A gate that has a setting is named
// after it. read must be safe for concurrent use.
func (m *Metrics) AddGate(name string, read func() mailbox.GateStats) {
	g := &m.gates
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reads == nil {
		g.reads = make(map[string]func() mailbox.GateStats)
	}
	g.reads[name] = read
}

// Gates reads all gates registered by AddGate.
func (m *Metrics) Gates() map[string]mailbox.GateStats { return m.gates.read() }

func (g *gates) read() map[string]mailbox.GateStats {
	g.mu.Lock()
	reads := maps.Clone(g.reads)
	g.mu.Unlock()
	stats := make(map[string]mailbox.GateStats, len(reads))
	for name, read := range reads {
		stats[name] = read()
	}
	return stats
}

// Refusals returns sluice_admission_refused_total by gate.
func (m *Metrics) Refusals() map[string]uint64 {
	series := make(chan prometheus.Metric)
	go func() {
		defer close(series)
		m.Own.Refused.Collect(series)
	}()
	counts := make(map[string]uint64)
	for s := range series {
		var out dto.Metric
		if s.Write(&out) == nil {
			counts[out.GetLabel()[0].GetValue()] = uint64(out.GetCounter().GetValue())
		}
	}
	return counts
}

var (
	gateWaiting = prometheus.NewDesc("sluice_gate_waiting",
		"Requests, entries or messages waiting at the gate.", []string{"gate"}, nil)
	gateHeld = prometheus.NewDesc("sluice_gate_held_total",
		"Requests, entries or messages that have had to wait at the gate.", []string{"gate"}, nil)
	gateClosed = prometheus.NewDesc("sluice_gate_closed_seconds_total",
		"Time during which anything was waiting at the gate.", []string{"gate"}, nil)
	gateWait = prometheus.NewDesc("sluice_gate_wait_seconds_total",
		"Sum of all waits at the gate.", []string{"gate"}, nil)
)

// Describe implements prometheus.Collector.
func (g *gates) Describe(out chan<- *prometheus.Desc) {
	out <- gateWaiting
	out <- gateHeld
	out <- gateClosed
	out <- gateWait
}

// Collect implements prometheus.Collector.
func (g *gates) Collect(out chan<- prometheus.Metric) {
	for name, s := range g.read() {
		out <- prometheus.MustNewConstMetric(gateWaiting, prometheus.GaugeValue, float64(s.Waiting), name)
		out <- prometheus.MustNewConstMetric(gateHeld, prometheus.CounterValue, float64(s.Held), name)
		out <- prometheus.MustNewConstMetric(gateClosed, prometheus.CounterValue, s.Closed.Seconds(), name)
		out <- prometheus.MustNewConstMetric(gateWait, prometheus.CounterValue, s.Wait.Seconds(), name)
	}
}
