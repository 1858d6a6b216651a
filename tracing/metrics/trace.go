package metrics

import "github.com/prometheus/client_golang/prometheus"

// Outcomes in sluice_trace_requests_total. All but the first are also reasons in sluice_trace_dropped_total. The rarer
// reasons are "mailbox" (the tracer got no CPU), "stamps" (a ring buffer was overwritten), "ask" (too many queries from
// peers) and "fault" (a defect).
const (
	TraceExported  = "exported"
	TraceBudget    = "budget"     // --trace-spans-per-second was reached
	TraceRate      = "rate"       // it was not sampled, and other slow or failed requests were slower
	TraceQueue     = "span_queue" // the export queue was full
	TraceCollector = "collector"  // the export failed, or the collector rejected it
)

// TraceMetrics counts traced requests and exported spans.
type TraceMetrics struct {
	Kept        *prometheus.CounterVec // sluice_trace_kept_total{reason}
	Dropped     *prometheus.CounterVec // sluice_trace_dropped_total{reason}
	Requests    *prometheus.CounterVec // sluice_trace_requests_total{outcome}
	Asked       *prometheus.CounterVec // sluice_trace_asked_total{outcome}
	Slow        *prometheus.CounterVec // sluice_slow_requests_total{blame,where}
	SlowSeconds *prometheus.CounterVec // sluice_slow_request_seconds_total{blame,where}
	Paused      *Durations             // sluice_paused_seconds

	SpansExported  prometheus.Counter // sluice_trace_spans_exported_total
	SpansDropped   prometheus.Counter // sluice_trace_spans_dropped_total
	ExportFailures prometheus.Counter // sluice_trace_export_failures_total
	QueueSpans     prometheus.Gauge   // sluice_trace_queue_spans

	member *Metrics // holds the histograms that receive exemplars
	parts  *partSeconds
	blame  *blameSeconds

	surveySkipped prometheus.Counter
}

func newTraceMetrics(b builder, member *Metrics) *TraceMetrics {
	preset := func(v *prometheus.CounterVec, values ...string) *prometheus.CounterVec {
		for _, value := range values {
			v.WithLabelValues(value)
		}
		return v
	}
	return &TraceMetrics{
		member: member,
		parts:  newPartSeconds(b),
		blame:  newBlameSeconds(b),
		Kept: preset(b.counterVec("sluice_trace_kept_total", "Requests traced, by reason.", "reason"),
			"sampled", "slow", "failed", "queued", "noticed", "asked"),
		Dropped: preset(b.counterVec("sluice_trace_dropped_total", "Traces dropped in whole or part.", "reason"),
			TraceBudget, TraceRate, "mailbox", "stamps", TraceQueue, "ask", "fault", TraceCollector),
		Requests: preset(b.counterVec("sluice_trace_requests_total",
			"This member's sampled, slow and failed requests: exported, or why not.", "outcome"),
			TraceExported, TraceCollector),
		Asked: preset(b.counterVec("sluice_trace_asked_total", "Queries for a peer's part of a trace.", "outcome"),
			"failed", "answered"),
		Slow: b.counterVec("sluice_slow_requests_total",
			"Requests slower than --trace-slow, by cause and responsible member.", "blame", "where"),
		SlowSeconds: b.counterVec("sluice_slow_request_seconds_total",
			"Time spent in requests slower than --trace-slow, by cause and responsible member.", "blame", "where"),
		Paused:         b.durations("sluice_paused_seconds", "Periods in which the process was stopped or got no CPU."),
		SpansExported:  b.counter("sluice_trace_spans_exported_total", "Spans accepted by the collector."),
		SpansDropped:   b.counter("sluice_trace_spans_dropped_total", "Spans created but not exported."),
		ExportFailures: b.counter("sluice_trace_export_failures_total", "Failed span exports."),
		QueueSpans:     b.gauge("sluice_trace_queue_spans", "Spans queued for export."),
		surveySkipped: b.counter("sluice_survey_skipped_total",
			"Samples of requests postponed by the budget for diagnosis."),
	}
}

// SurveySkipped returns sluice_survey_skipped_total.
func (m *TraceMetrics) SurveySkipped() prometheus.Counter {
	if m.surveySkipped == nil { // a program may supply only the older counters
		return prometheus.NewCounter(prometheus.CounterOpts{Name: "unregistered"})
	}
	return m.surveySkipped
}

// MethodHistogram returns the latency histogram for a full gRPC method name, or nil if it has none.
func (m *TraceMetrics) MethodHistogram(method string) *Durations {
	return m.member.requests.find(method)
}

// SpanHistogram returns the histogram that measures the same interval as the named span, or nil if there is none.
func (m *TraceMetrics) SpanHistogram(span string) *Durations {
	if span == "quorum" {
		return m.member.Own.RaftQuorum
	}
	if p := m.member.flow.parts.Load(); p != nil {
		return p.parts[span]
	}
	return nil
}
