package statuspage

import (
	"cmp"
	"context"
	"slices"
	"time"

	"sluice/internal/calls"
	"sluice/internal/condition"
	"sluice/internal/periodic"
	"sluice/server/features/diagnosis/rules"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
)

// lastingEvery is the number of samples between two checks of the limits that must last.
const lastingEvery = 30

// Run takes a reading every second until ctx ends.
func (p *Pipeline) Run(ctx context.Context) {
	tick := periodic.NewTicker(time.Second)
	defer tick.Stop()
	var lasting rules.Lasting
	var losses []time.Time // the last few of a leader, the oldest first
	var lost, dropped float64
	p.cfg.Conditions.Probe("elections", p.elections)
	for n := 0; ; n++ {
		oldest, previous, now := p.ring.Sample()
		p.symptoms.Or(uint32(symptomsOf(oldest, previous, now)))
		for ; lost < metrics.Value(p.cfg.Metrics.Own.LeaderLosses); lost++ {
			losses = append(slices.Clone(losses[max(len(losses)+1-rules.RepeatsMin, 0):]), p.cfg.Now())
			p.losses.Store(new(losses))
		}
		if spans := metrics.Value(p.cfg.Metrics.Trace.SpansDropped); spans != dropped {
			dropped = spans
			p.spansLost.Store(new(p.cfg.Now()))
		}
		if n%int(counters.SampleEvery/time.Second) == 0 {
			p.capacity()
		}
		if n%lastingEvery == 0 {
			p.cfg.Conditions.Report("lasting", lasting.Observe(p.cfg.Now(), now.Sub(oldest))...)
			p.cfg.Conditions.List() // lets the probes that follow counters see when they rose
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (p *Pipeline) elections() []condition.Condition {
	return rules.Elections(*cmp.Or(p.losses.Load(), new([]time.Time)), p.cfg.Now())
}

// capacity records the database's state and returns the outlook.
func (p *Pipeline) capacity() *counters.Capacity {
	reading := p.cfg.Database()
	p.trendMu.Lock()
	defer p.trendMu.Unlock()
	reading.At = p.cfg.Now()
	return new(p.trend.Observe(reading))
}

// Symptoms is a set of signs that a cluster is in trouble.
type Symptoms uint32

// The symptoms.
const (
	SlowCalls Symptoms = 1 << iota // or failed or refused ones
	Rejections
	Delays // calls take much longer than before, but need not be slow
	ClosedGate
	LateEvents
	NoLeader
	LostPeer
	Undelivered // responses do not reach a client
)

// Symptoms returns those that this member's counters have shown since the previous call. It is much cheaper than a
// Look.
func (p *Pipeline) Symptoms() Symptoms { return Symptoms(p.symptoms.Swap(0)) }

func symptomsOf(oldest, before, now *counters.Counters) (found Symptoms) {
	const delayMin, lateMin, closedMin = 3e-3, 0.05, 0.1 // seconds
	add := func(symptom Symptoms, holds bool) {
		if holds {
			found |= symptom
		}
	}
	mean := func(from, to metrics.Timing) float64 { return to.Add(from, -1).Mean() }
	record := now.Calls.Since(before.Calls)
	add(SlowCalls, record.Troubled())
	add(Rejections, record.Total(calls.Rejected).Count > 0 || record.Conflicts > max(record.Writes/2, 10))
	add(Delays, mean(before.Requests(), now.Requests()) > 2*mean(oldest.Requests(), before.Requests())+delayMin)
	add(LateEvents, now.Behind > before.Behind ||
		mean(before.Mailboxes["watch"].Timing, now.Mailboxes["watch"].Timing) > lateMin)
	for name, g := range now.Gates {
		add(ClosedGate, !counters.ClosesByChoice(name) && g.Closed-before.Gates[name].Closed > closedMin)
	}
	return found
}
