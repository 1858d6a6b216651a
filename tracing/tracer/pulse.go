package tracer

import (
	"context"
	"sync"
	"time"

	"sluice/internal/calls"
	"sluice/internal/periodic"
	"sluice/tracing"
)

// A process that is stopped, or gets no share of the machine, looks to others like a slow network. It notices that
// itself, later: its clock has gone on, and it has not.

const (
	// pulseEvery also bounds the time without preemption: see package server/conn/socket.
	pulseEvery = periodic.Step
	// pulseLate is how long after the one before a beat may come before the time between is told of.
	pulseLate = 2 * pulseEvery
	// pulseSuspect is the same for verdicts, which have other evidence too.
	pulseSuspect = 3 * pulseEvery / 2
	// pausesMax bounds the pauses that are remembered.
	pausesMax = 32
)

// pulse remembers when the process did not run.
type pulse struct {
	mu     sync.Mutex // guards all below: written by Feel, read by who tells of requests
	beats  bool       // it is felt at all
	last   int64
	pauses []tracing.Stamp // the newest last
}

// beat notes that the process runs now, and returns how long it has not, 0 if nothing is to be told of.
func (p *pulse) beat(now int64) (paused time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if gap := time.Duration(now - p.last); p.beats && gap > pulseSuspect {
		if gap > pulseLate {
			paused = gap
		}
		if len(p.pauses) == pausesMax {
			p.pauses = append(p.pauses[:0], p.pauses[1:]...)
		}
		p.pauses = append(p.pauses, tracing.Stamp{In: p.last, Out: now})
	}
	p.beats, p.last = true, now
	return paused
}

// since returns the pauses that ended after then. felt is false where nobody would have noticed.
func (p *pulse) since(then int64) (pauses []tracing.Stamp, felt bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, st := range p.pauses {
		if st.Out > then {
			pauses = append(pauses, st)
		}
	}
	return pauses, p.beats
}

// Feel notices when the process is paused or short of CPU, and surveys what its clients wait for, until ctx or the
// Tracer ends.
func (t *Tracer) Feel(ctx context.Context) {
	var surveying sync.WaitGroup
	defer surveying.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	surveying.Go(func() { t.runSurvey(ctx) })
	ticker := periodic.NewTicker(pulseEvery)
	defer ticker.Stop()
	var unclaimed tracing.Stamp // the latest pause, until a call shows that it had clients
	// The first tick can be late by a whole period, which is no pause.
	t.pulse.beat(tracing.Clock() + int64(pulseEvery))
	for {
		select {
		case <-ticker.C:
		case <-t.hurry:
			return
		case <-ctx.Done():
			return
		}
		now := tracing.Clock()
		if paused := t.pulse.beat(now); paused > 0 {
			t.cfg.Metrics.Paused.Add(paused)
			unclaimed = tracing.Stamp{In: now - int64(paused), Out: now}
		}
		// A client that connected during the pause makes its call only afterwards.
		hasClients := t.survey.busy.Load() || t.survey.requests.Load() > 0
		if hasClients && unclaimed.In != unclaimed.Out && now-unclaimed.Out < int64(2*surveyEvery) {
			t.calls.Add(calls.Label{Outcome: calls.Paused, Where: t.cfg.Name}, unclaimed.In, unclaimed.Out)
			unclaimed = tracing.Stamp{}
		}
		t.stalls.tick(tracing.Clock())
	}
}

// paused is how much of the time from begin to end the member was paused.
func (s *Story) paused(begin, end int64) (sum int64) {
	for _, p := range s.Pauses {
		sum += max(min(p.Out, end)-max(p.In, begin), 0)
	}
	return sum
}
