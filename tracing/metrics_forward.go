package tracing

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"

	"sluice/mailbox"
	"sluice/tracing/metrics"
)

// These types forward to those of the same name in package metrics.
type (
	BatchHistogram   metrics.BatchHistogram
	Durations        metrics.Durations
	DurationsReading metrics.DurationsReading
	Live             metrics.Live
	PeerMetrics      metrics.PeerMetrics
	TraceMetrics     metrics.TraceMetrics
	Turns            metrics.Turns
)

// Buckets is the number of buckets in a Durations.
const Buckets = metrics.Buckets

// NewPeerMetrics creates the peer families for a member that is not scraped.
func NewPeerMetrics() *PeerMetrics { return (*PeerMetrics)(metrics.NewPeerMetrics()) }

// Value reads a counter or a gauge.
func Value(m prometheus.Metric) float64 { return metrics.Value(m) }

// Observe adds n observations of v.
func (h *BatchHistogram) Observe(v float64, n int) { (*metrics.BatchHistogram)(h).Observe(v, n) }

// Describe implements prometheus.Collector.
func (h *BatchHistogram) Describe(out chan<- *prometheus.Desc) {
	(*metrics.BatchHistogram)(h).Describe(out)
}

// Collect implements prometheus.Collector.
func (h *BatchHistogram) Collect(out chan<- prometheus.Metric) {
	(*metrics.BatchHistogram)(h).Collect(out)
}

// Add records a duration.
func (d *Durations) Add(took time.Duration) { (*metrics.Durations)(d).Add(took) }

// Observe records a duration given in seconds.
func (d *Durations) Observe(seconds float64) { (*metrics.Durations)(d).Observe(seconds) }

// Show calls [metrics.Durations.Show].
func (d *Durations) Show(took time.Duration, trace string, at time.Time) {
	(*metrics.Durations)(d).Show(took, trace, at)
}

// Read copies the histogram.
func (d *Durations) Read() DurationsReading { return DurationsReading((*metrics.Durations)(d).Read()) }

// SetLive calls [metrics.Metrics.SetLive].
func (m *Metrics) SetLive(l Live) { m.Metrics.SetLive(metrics.Live(l)) }

// SetFlow calls [metrics.Metrics.SetFlow].
func (m *Metrics) SetFlow(mailboxes func() []mailbox.Metered, stages []*Stage) {
	meters := make([]*metrics.Stage, len(stages))
	for i, s := range stages {
		meters[i] = s.meter
	}
	m.Metrics.SetFlow(mailboxes, meters)
	m.stages.Store(&stages)
}

// Flow returns the mailboxes and stages registered by SetFlow.
func (m *Metrics) Flow() ([]mailbox.Metered, []*Stage) {
	stages := m.stages.Load()
	if stages == nil {
		return nil, nil
	}
	mailboxes, _ := m.Metrics.Flow()
	return mailboxes, *stages
}

// NamedTurns is a reading of one fair queue.
type NamedTurns struct {
	Name string
	Turns
}

// AddTurns calls [metrics.Metrics.AddTurns].
func (m *Metrics) AddTurns(name string, read func() Turns) {
	m.Metrics.AddTurns(name, func() metrics.Turns { return metrics.Turns(read()) })
}

// Turns reads all queues registered by AddTurns.
func (m *Metrics) Turns() []NamedTurns {
	list := []NamedTurns{}
	for _, t := range m.Metrics.Turns() {
		list = append(list, NamedTurns{t.Name, Turns(t.Turns)})
	}
	return list
}

// RequestReading is the latency of one unary method.
type RequestReading struct {
	Method string // such as "Put"
	Took   DurationsReading
}

// Requests calls [metrics.Metrics.Requests].
func (m *Metrics) Requests() (list []RequestReading) {
	for _, r := range m.Metrics.Requests() {
		list = append(list, RequestReading{r.Method, DurationsReading(r.Took)})
	}
	return list
}

// RPC wraps [metrics.RPC].
type RPC struct {
	Started, Received, Sent Counter
	Handling                Observer   // Nop unless --metrics=extensive
	Took                    *Durations // nil for streams
	meter                   *metrics.RPC
}

// RPC calls [metrics.Metrics.RPC].
func (m *Metrics) RPC(kind, service, method string) *RPC {
	meter := m.Metrics.RPC(kind, service, method)
	r := &RPC{meter.Started, meter.Received, meter.Sent, Nop, (*Durations)(meter.Took), meter}
	if meter.Handling != nil {
		r.Handling = meter.Handling
	}
	return r
}

// Handled counts a finished call.
func (r *RPC) Handled(c codes.Code) { r.meter.Handled(c) }
