package tracer

import (
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice/tracing"
	"sluice/tracing/metrics"
)

const (
	// breakdownDelay is how long samples collect. A stage stamps a batch only after it has released the responses.
	breakdownDelay = 100 * time.Millisecond
	// breakdownMax bounds the pending samples. It takes about 250,000 requests to reach it.
	breakdownMax = 1024
)

// breakdown estimates how long all unary requests spend in each step, from the same timestamps as a trace.
//
// It samples one request in 1 + pending/2 and weights it by that number, which keeps the estimate unbiased. Of n
// requests within breakdownDelay it therefore examines about 2√n.
type breakdown struct {
	local   *atomic.Pointer[Home]
	meters  *metrics.TraceMetrics
	seconds *prometheus.CounterVec
	skip    atomic.Uint32 // the mean number of requests between two samples

	flushing sync.Mutex                       // guards series, and makes a scrape wait for a flush in progress
	series   map[[2]string]prometheus.Counter // by part and state, because looking one up allocates

	mu      sync.Mutex // guards pending
	pending []weightedTrip
}

type weightedTrip struct {
	tracing.Trip
	weight float64
}

func newBreakdown(m *metrics.TraceMetrics, local *atomic.Pointer[Home]) *breakdown {
	b := &breakdown{local: local, meters: (*metrics.TraceMetrics)(m), series: map[[2]string]prometheus.Counter{}}
	b.seconds = b.meters.PartSeconds(b.flush)
	return b
}

// offer may keep a copy of a finished trip.
func (b *breakdown) offer(trip *tracing.Trip) {
	weight := b.skip.Load() + 1
	if trip.Waits || trip.Step || rand.Uint32N(weight) != 0 || b.meters.MethodHistogram(trip.Method) == nil {
		return
	}
	sample := weightedTrip{*trip, float64(weight)}
	sample.Asker = nil
	if trip.Phases != nil {
		sample.Phases = new(*trip.Phases)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.pending) == 0 {
		time.AfterFunc(breakdownDelay, b.flush)
	}
	if len(b.pending) < breakdownMax {
		b.pending = append(b.pending, sample)
		b.skip.Store(uint32(len(b.pending) / 2))
	}
}

// flush adds the pending samples to the counters.
func (b *breakdown) flush() {
	b.flushing.Lock()
	defer b.flushing.Unlock()
	b.mu.Lock()
	samples := b.pending
	b.pending = nil
	b.skip.Store(0)
	b.mu.Unlock()
	local := b.local.Load()
	if local == nil {
		return
	}
	var pieces []piece
	for i := range samples {
		s := &samples[i]
		story := entryOf(local.Trails, s.Term, s.Index)
		if s.Interrupted() {
			extend(local.Trails, &story, s.Index, tracing.Clock())
		}
		pieces = appendWay(pieces[:0], &s.Trip, &story)
		for _, p := range pieces {
			began := min(max(p.workBegan(&story), p.from), p.to)
			b.add(p.name, "waiting", began-p.from, s.weight)
			b.add(p.name, "working", p.to-began, s.weight)
		}
	}
}

func (b *breakdown) add(part, state string, nanos int64, weight float64) {
	if nanos <= 0 {
		return
	}
	key := [2]string{part, state}
	if b.series[key] == nil {
		b.series[key] = b.seconds.WithLabelValues(part, state)
	}
	b.series[key].Add(weight * time.Duration(nanos).Seconds())
}

// workBegan returns when this member began to work on the request in this piece. Until then the request waited for a
// mailbox, an earlier batch or another member.
func (p piece) workBegan(s *Story) int64 {
	if p.gate {
		return math.MaxInt64
	}
	switch p.name {
	case partQueue, partForward, partQuorum, partCommit, partConsensus, partBarrier, partCatchup, partAdmission:
		return math.MaxInt64
	case partReplicate:
		return s.Append.In
	case partPersist, partWrite, partFsync:
		return s.Persist.In
	case partApply:
		return s.Apply.In
	}
	return p.stamp.In
}
