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
	const usualGatesMax = 32 // with room for all, the goroutines need not take turns
	series := make(chan prometheus.Metric, usualGatesMax)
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
	gateWaiting = newFamily(dto.MetricType_GAUGE, "sluice_gate_waiting",
		"Requests, entries or messages waiting at the gate.", "gate")
	gateHeld = newFamily(dto.MetricType_COUNTER, "sluice_gate_held_total",
		"Requests, entries or messages that have had to wait at the gate.", "gate")
	gateClosed = newFamily(dto.MetricType_COUNTER, "sluice_gate_closed_seconds_total",
		"Time during which anything was waiting at the gate.", "gate")
	gateWait = newFamily(dto.MetricType_COUNTER, "sluice_gate_wait_seconds_total",
		"Sum of all waits at the gate.", "gate")
)

func (g *gates) register(b builder) {
	b.registry.addSource(g.collect, gateWaiting, gateHeld, gateClosed, gateWait)
}

func (g *gates) collect(out scrape) {
	for name, s := range g.read() {
		gate := label("gate", name)
		out.add(gateWaiting, float64(s.Waiting), gate)
		out.add(gateHeld, float64(s.Held), gate)
		out.add(gateClosed, s.Closed.Seconds(), gate)
		out.add(gateWait, s.Wait.Seconds(), gate)
	}
}
