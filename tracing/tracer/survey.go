package tracer

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"sluice/internal/calls"
	"sluice/internal/loads"
	"sluice/internal/periodic"
	"sluice/tracing"
	"sluice/tracing/internal/budget"
	"sluice/tracing/metrics"
)

const (
	surveyEvery   = 5 * periodic.Step
	surveySamples = 12
	// surveyDelay lets the stages stamp the newest sample's batch, which they do after releasing its response.
	surveyDelay = 20 * time.Millisecond
	// surveyAskMin is the mean latency from which a survey asks the other members. A faster cluster is spared that cost.
	surveyAskMin = 2 * time.Millisecond
)

// survey estimates what the clients wait for, by giving verdicts to a sample of their requests. The advice ranks the
// results. A request is chosen in proportion to its duration, so each sample stands for an equal share of the waiting.
type survey struct {
	// Requests write these, and each round resets them.
	requests, waited atomic.Int64
	samples          [surveySamples]atomic.Pointer[request]

	load   atomic.Pointer[loads.Traffic] // written by each round, read for verdicts
	busy   atomic.Bool                   // the last round had requests
	spared map[uint64]int64              // see lookup
	events float64                       // delivered until the previous round
}

// offer may keep a copy of a finished trip.
func (s *survey) offer(trip *tracing.Trip, clients *loads.Tracker) {
	took := trip.Ended - trip.Arrived
	if took <= 0 || !isTimed(trip) {
		return
	}
	written := trip.Bytes
	if trip.Index == 0 {
		written = 0
	}
	if trip.Hashing == 0 { // a login is slow by itself, and nobody's victim
		from := calls.Client{User: trip.User, Certificate: trip.Certificate, Host: trip.Client}
		clients.Waited(from, written, trip.Work, trip.Arrived, trip.Ended)
	}
	s.requests.Add(1)
	// The request takes each slot with a probability that is its share of the waiting so far.
	slots := int(surveySamples*float64(took)/float64(s.waited.Add(took)) + rand.Float64())
	if slots == 0 {
		return
	}
	r := &request{trip: *trip, why: keepSlow, outlier: true}
	r.trip.Asker = nil
	if trip.Phases != nil {
		r.trip.Phases = new(*trip.Phases)
	}
	for i, first := 0, rand.IntN(surveySamples); i < slots; i++ {
		s.samples[(first+i)%surveySamples].Store(r)
	}
}

// measureLoad records the load of a round. events counts all watch events so far.
func (s *survey) measureLoad(clients *loads.Tracker, elapsed time.Duration, events float64) {
	load := clients.Traffic(elapsed)
	load.Events, s.events = (events-s.events)/elapsed.Seconds(), events
	s.load.Store(&load)
}

// take ends a round. It returns the waiting that each sample stands for, and the mean latency. If few is set, it uses
// only half of the slots.
func (s *survey) take(few bool) (samples map[*request]time.Duration, mean time.Duration) {
	samples = map[*request]time.Duration{}
	waited, step := time.Duration(s.waited.Load()), 1
	if few {
		step = 2
	}
	for i := range s.samples {
		if r := s.samples[i].Swap(nil); r != nil && i%step == 0 {
			samples[r] += waited / time.Duration(surveySamples/step)
		}
	}
	return samples, time.Duration(s.waited.Swap(0) / max(s.requests.Swap(0), 1))
}

// runSurvey runs a round at every tick until ctx ends.
func (t *Tracer) runSurvey(ctx context.Context) {
	ticker := periodic.NewTicker(surveyEvery)
	defer ticker.Stop()
	for last := tracing.Clock(); ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		now := tracing.Clock()
		if now-last < int64(surveyEvery/2) { // the previous tick was late
			continue
		}
		t.survey.measureLoad(t.cfg.Clients, time.Duration(now-last), t.cfg.Metrics.WatchEvents())
		last = now
		if t.survey.requests.Load() > 0 && t.budget.Rest(budget.Survey, now) > 0 {
			t.counters.surveySkipped.Inc() // the next round's samples are drawn from these requests too
			continue
		}
		samples, mean := t.survey.take(t.budget.Low(budget.Survey, now))
		t.survey.busy.Store(len(samples) > 0)
		if len(samples) == 0 {
			continue
		}
		select {
		case <-time.After(surveyDelay):
			t.judgeSamples(ctx, samples, mean >= surveyAskMin)
		case <-ctx.Done():
			return
		}
	}
}

// judgeSamples divides the waiting that each sample stands for among its culprits.
func (t *Tracer) judgeSamples(ctx context.Context, samples map[*request]time.Duration, ask bool) {
	defer t.recoverFault(false)
	local := t.home.Load()
	if local == nil {
		return
	}
	l := lookup{Tracer: t, local: local, members: local.Members(), wall: tracing.WallOffset(), spared: t.survey.spared}
	leader, rounds := local.Leader(), roundIndex{trail: local.Trails.Round}
	for r := range samples {
		s := &subject{requests: []*request{r}}
		l.prepare(s, leader, rounds.find(r.trip.Round))
		l.list = append(l.list, s)
	}
	if ask {
		l.askPeers(ctx, leader, l.list)
	}
	l.charge(budget.Survey)
	for _, s := range l.list {
		r, e := s.requests[0], s.evidence
		l.completeEvidence(e)
		_, costs := e.verdict(way(&r.trip, &e.own))
		for c, cost := range costs {
			share := float64(cost) / float64(r.trip.Ended-r.trip.Arrived)
			(*metrics.TraceMetrics)(t.cfg.Metrics).AddBlame(c.word, l.surveyLabel(c.where), share*samples[r].Seconds())
		}
	}
}
