package statuspage

import (
	"cmp"
	"context"
	"slices"
	"time"

	"sluice/internal/calls"
	"sluice/internal/event"
	"sluice/internal/steps"
	"sluice/server/diagnosis/advice"
	"sluice/server/internal/loads"
	"sluice/tracing"
)

// This file has what package incidents reads.

const (
	// SlowestMax bounds Interval.Slowest.
	SlowestMax = 5
	// intervalRowsMax bounds each table of Interval.Rates.
	intervalRowsMax = 10
	// eventMargin is how far Interval.Events reaches back before its interval.
	eventMargin = 10 * time.Second
)

// Interval is what a member adds to its Tuning for the incident history. It names key prefixes.
type Interval struct {
	Load    steps.Load       `json:"load"` // since the member's start
	Rates   loads.Report     `json:"rates"`
	Slowest []tracing.Record `json:"slowest,omitempty"`
	Events  []event.Event    `json:"events,omitempty"`
}

func (p *Pipeline) interval(window time.Duration) *Interval {
	in := new(Interval)
	in.Load, _ = loadOf(p.cfg.Metrics.Requests(), p.cfg.Tracer.StepTimes())
	if p.cfg.Rates != nil {
		in.Rates = p.cfg.Rates(window).Trim(intervalRowsMax)
	}
	if p.cfg.Events != nil {
		in.Events = p.cfg.Events.Recent(window + eventMargin)
	}
	in.Slowest = p.linked(Slowest(slices.DeleteFunc(p.cfg.Tracer.Slow(),
		func(r tracing.Record) bool { return p.cfg.Now().Sub(r.At.Add(r.Took)) > window })))
	return in
}

// Slowest returns up to SlowestMax different requests, the slowest first. It reorders records.
func Slowest(records []tracing.Record) []tracing.Record {
	slices.SortFunc(records, func(a, b tracing.Record) int { return cmp.Or(cmp.Compare(b.Took, a.Took), a.At.Compare(b.At)) })
	records = slices.CompactFunc(records, func(a, b tracing.Record) bool { return a.Took == b.Took && a.At.Equal(b.At) })
	return records[:min(len(records), SlowestMax)]
}

// Look returns a Report whose Tuning has the Interval of the last window, and names keys. Its Cluster names none.
func (p *Pipeline) Look(ctx context.Context, window time.Duration) Report {
	p.cfg.Metrics.Own.HistoryLooks.Inc()
	request := peerRequest{Keys: true, Window: window.Seconds()}
	known := p.cfg.Members()
	p.ask(ctx, known, &p.forHistory, request)
	r := p.gather(known, &p.forHistory, p.Figures(), request)
	p.assess(r.withoutKeys())
	return r
}

// withoutKeys returns r with a copy of its Tuning that names no key. The Cluster is shared.
func (r Report) withoutKeys() Report {
	tuning := make(map[string]*Tuning, len(r.Tuning))
	for id, t := range r.Tuning {
		tuning[id] = new(*t)
		tuning[id].Work.Prefix, tuning[id].Interval = "", nil
	}
	return Report{Cluster: r.Cluster, Tuning: tuning}
}

// AdviceWithKeys returns the advice of a Look for a reader who may see keys.
func (p *Pipeline) AdviceWithKeys(r Report) advice.Advice { return p.pageAdvice(r) }

// Symptoms is a set of signs that a cluster is in trouble.
type Symptoms uint8

// The symptoms.
const (
	SlowCalls Symptoms = 1 << iota // or failed or refused ones
	Rejections
	Delays // calls take much longer than before, but need not be slow
	ClosedGate
	LateEvents
	NoLeader
	LostPeer
)

// Symptoms returns those that this member's own meters showed in the last second. It is much cheaper than a Look.
func (p *Pipeline) Symptoms() (found Symptoms) {
	h := &p.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.readings) < 2 {
		return 0
	}
	first, before, now := &h.readings[0], &h.readings[len(h.readings)-2], &h.readings[len(h.readings)-1]
	mean := func(from, to advice.Timing) float64 { return (to.Seconds - from.Seconds) / max(to.Count-from.Count, 1) }
	const delayMin, lateMin, closedMin = 3e-3, 0.05, 0.1 // seconds
	record := now.Calls.Since(before.Calls)
	_, rejected := calls.ManyRejected(record)
	for symptom, holds := range map[Symptoms]bool{
		SlowCalls:  record.Troubled(),
		Rejections: rejected || record.Conflicts > max(record.Writes/2, 10),
		Delays:     mean(before.Requests(), now.Requests()) > 2*mean(first.Requests(), before.Requests())+delayMin,
		LateEvents: now.Behind > before.Behind || mean(before.Mailboxes["watch"], now.Mailboxes["watch"]) > lateMin,
	} {
		if holds {
			found |= symptom
		}
	}
	for name, g := range now.Gates {
		if !advice.ClosesByChoice(name) && g.Closed-before.Gates[name].Closed > closedMin {
			found |= ClosedGate
		}
	}
	return found
}
