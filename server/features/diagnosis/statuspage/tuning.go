package statuspage

import (
	"cmp"
	"slices"
	"time"

	"sluice/internal/event"
	"sluice/internal/text"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

const (
	// adviceWindow is the interval of advice that has no earlier report. The oldest reading in it can be a second older.
	adviceWindow = 59 * time.Second
	// SlowestMax bounds report.Minute.Slowest.
	SlowestMax = 5
	// minuteRowsMax bounds each table of report.Minute.Rates.
	minuteRowsMax = 10
	// eventMargin is how far report.Minute.Events reaches back before its minute.
	eventMargin = 10 * time.Second
)

// Question selects what a member reports. Its JSON keys are a peer protocol.
type Question struct {
	Keys bool `json:"keys,omitempty"` // the Tuning names keys
	// Began and Ended ask for the minute that began and ended so long ago. Ended is 0 for a minute in progress.
	Began time.Duration `json:"began_ns,omitempty"`
	Ended time.Duration `json:"ended_ns,omitempty"`
	// Stop announces the asking member's stop, so that its peers' history knows of it while it is down.
	Stop *event.Event `json:"stop,omitempty"`
}

// SettingsChanged makes the advice disregard what was measured under the previous settings.
func (p *Pipeline) SettingsChanged() { p.ring.SettingsChanged() }

// tuning returns this member's counters. latest is the window of its figures.
func (p *Pipeline) tuning(q Question, latest counters.Window) *report.Tuning {
	w, began := latest.Last(adviceWindow), time.Minute
	if q.Began > 0 {
		w, began = p.ring.Between(q.Began, q.Ended), q.Began
	}
	total := w.Total()
	t := &report.Tuning{
		Instance: p.cfg.Instance, Settings: map[string]string{}, Ceilings: p.cfg.Ceilings, Process: p.cfg.Process(),
		Totals: *w.End(), Recent: *w.UnderLoad(), Calls: &total.Calls, Acks: map[string]float64{},
		Standouts: p.cfg.Clients.Standouts(began, q.Ended),
	}
	if t.Errors.Amount > 0 && p.cfg.LimitingRule != nil {
		t.Errors.Rule = p.cfg.LimitingRule(t.Errors)
	}
	if !q.Keys {
		t.Standouts = t.WithoutKeys()
	}
	if up := p.uptime(); p.cfg.Restarted && up < began {
		t.Restarted = up.Seconds()
	}
	if e := p.cfg.Tracer.LastElection(); e.Age < began.Seconds() {
		t.Election = e
	}
	for id, took := range p.cfg.Tracer.FastestAcks() {
		t.Acks[text.Hex(id)] = time.Duration(took).Seconds()
	}
	for _, trace := range p.cfg.Tracer.SlowestTraces() {
		if p.exported(time.Duration(trace.Age * float64(time.Second))) {
			t.Traces = append(t.Traces, trace)
		}
	}
	if p.cfg.Settings != nil {
		for _, v := range p.cfg.Settings.List() {
			if v.Unit.Numeric() {
				t.Settings[v.Name] = v.Value
			}
		}
	}
	if q.Began > 0 {
		outside := func(r tracer.Record) bool {
			age := p.cfg.Now().Sub(r.At.Add(r.Took))
			return age > q.Began || age < q.Ended
		}
		t.Minute = &report.Minute{
			Run: p.started.UnixMilli(), Whole: w.Whole, Counters: *total, Load: total.Load, Latencies: total.Latencies,
			Rates:   p.cfg.Clients.Report(q.Began, q.Ended).Trim(minuteRowsMax),
			Slowest: p.linked(Slowest(slices.DeleteFunc(p.cfg.Tracer.Slow(), outside))),
			Events:  p.cfg.Events.Recent(q.Began + eventMargin),
		}
	}
	return t
}

// Slowest returns up to SlowestMax different requests, the slowest first. It reorders records.
func Slowest(records []tracer.Record) []tracer.Record {
	slices.SortFunc(records, func(a, b tracer.Record) int {
		return cmp.Or(cmp.Compare(b.Took, a.Took), a.At.Compare(b.At))
	})
	records = slices.CompactFunc(records, func(a, b tracer.Record) bool { return a.Took == b.Took && a.At.Equal(b.At) })
	return records[:min(len(records), SlowestMax)]
}

// exported reports whether the collector has got the traces of some age. An unreachable collector loses a batch at
// least once a minute.
func (p *Pipeline) exported(age time.Duration) bool {
	lostAt := p.spansLost.Load()
	return metrics.Value(p.cfg.Metrics.Trace.SpansExported) > 0 &&
		(lostAt == nil || p.cfg.Now().Sub(*lostAt) > max(age, time.Minute))
}

// linked adds the addresses of their traces to records, if Jaeger has them and its page is known.
func (p *Pipeline) linked(records []tracer.Record) []tracer.Record {
	for i, r := range records {
		if r.Trace != "" && p.exported(p.cfg.Now().Sub(r.At)) {
			records[i].URL = p.cfg.Process().TraceURL(r.Trace)
		}
	}
	return records
}
