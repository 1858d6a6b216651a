package statuspage

import (
	"cmp"
	"net/url"
	"sync/atomic"
	"time"

	"sluice/internal/calls"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

// adviceWindow is the interval of advice that has no earlier report.
const adviceWindow = historyMax * sampleEvery

// spanLoss remembers when the collector last failed to take spans.
type spanLoss struct {
	spans float64                   // owned by Run
	at    atomic.Pointer[time.Time] // Run writes, requests read
}

func (p *Pipeline) sampleSpanLoss() {
	if lost := metrics.Value(p.cfg.Metrics.Trace.SpansDropped); lost != p.spanLoss.spans {
		p.spanLoss.spans = lost
		p.spanLoss.at.Store(new(p.cfg.Now()))
	}
}

// exportedTraces returns this member's slowest traces, without those that the collector may lack.
func (p *Pipeline) exportedTraces() (traces []calls.Trace) {
	if metrics.Value(p.cfg.Metrics.Trace.SpansExported) == 0 {
		return nil
	}
	lostAt := p.spanLoss.at.Load()
	for _, t := range p.cfg.Tracer.SlowestTraces() {
		// An unreachable collector loses a batch at least once a minute.
		if lostAt == nil || p.cfg.Now().Sub(*lostAt) > max(fromSeconds(t.Age), adviceWindow) {
			traces = append(traces, t)
		}
	}
	return traces
}

// slowestTrace returns the slowest exported trace of the interval that Advise judges, or nil.
func (r Report) slowestTrace(since Report) (slowest *calls.Trace) {
	for _, m := range r.Cluster.Members {
		now := r.Tuning[m.ID]
		if now == nil {
			continue
		}
		ageMax := adviceWindow.Seconds()
		if before := since.Tuning[m.ID]; before != nil && before.Instance == now.Instance {
			ageMax = now.Totals.Seconds - before.Totals.Seconds
		}
		for _, t := range now.Traces {
			if t.Age <= ageMax && (slowest == nil || t.Seconds > slowest.Seconds) {
				t.Member, t.URL = cmp.Or(m.Name, m.ID), traceURL(now.Jaeger, t.ID)
				slowest = &t
			}
		}
	}
	return slowest
}

// linked adds the addresses of their traces to records, if this member exports spans and knows Jaeger's page.
func (p *Pipeline) linked(records []tracing.Record) []tracing.Record {
	if len(records) == 0 || p.cfg.Process == nil {
		return records
	}
	process := p.cfg.Process()
	for i, r := range records {
		if process.Tracing && r.Trace != "" {
			records[i].URL = traceURL(process.Jaeger, r.Trace)
		}
	}
	return records
}

// traceURL returns the address of a trace's page, or "" unless jaeger is a web address.
func traceURL(jaeger, id string) string {
	u, err := url.Parse(jaeger)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return ""
	}
	u.User = nil
	return u.JoinPath("trace", id).String()
}
