package tracer

import (
	"math/rand/v2"
	"sync"
	"time"

	"sluice/tracing"
	"sluice/tracing/internal/budget"
)

// This file applies the budget for diagnosis, which a Tracer has unless it exports spans.

// Go does not account CPU time to goroutines, and elapsed time is mostly waiting in a member that is short of CPU.
// Work is therefore charged by these estimates.
const (
	callCPU     = 150 * time.Microsecond // either end of a call to a peer
	byteCPU     = 20 * time.Nanosecond   // encoding and decoding
	questionCPU = 10 * time.Microsecond  // finding the timestamps of one request
	verdictCPU  = 30 * time.Microsecond
	threadCPU   = 15 * time.Microsecond // reading one thread's counters

	// callBytes covers the HTTP and TCP headers of a query and its response.
	callBytes = 700
)

// lowBatch is how many slow requests are examined at a time once the burst is spent.
const lowBatch = 10

func callCost(bodyBytes int) budget.Cost {
	return budget.Cost{CPU: callCPU + time.Duration(bodyBytes)*byteCPU, Bytes: callBytes + bodyBytes}
}

// charge pays for a lookup that has ended.
func (l *lookup) charge(use budget.Use) {
	l.spent.CPU += time.Duration(len(l.list)) * verdictCPU
	l.budget.Charge(use, l.spent, tracing.Clock())
	l.budget.Pause(use, l.peersRest, tracing.Clock())
}

// rank orders the candidates for a verdict. Normally the slowest go first. When only a few can be examined, they must
// represent the others, so a request's chance is in proportion to its duration.
func (t *Tracer) rank(trip *tracing.Trip, now int64) int64 {
	took := trip.Ended - trip.Arrived
	if !t.budget.Low(budget.Examine, now) {
		return took
	}
	return int64(float64(took) / max(rand.Float64(), 1e-6))
}

// callSum is a number of calls and their total duration.
type callSum struct{ count, seconds float64 }

// skippedCalls holds the slow calls that were not examined, until examined ones take them into the record. Otherwise,
// a cause would seem smaller the longer it lasted. It is safe for concurrent use.
type skippedCalls struct {
	mu   sync.Mutex // guards sums
	sums [2]callSum // by kindOf
}

// kindOf separates failed requests from successful ones, because they are selected separately.
func kindOf(r *request) int {
	if r.failed() {
		return 1
	}
	return 0
}

func (s *skippedCalls) add(r *request) {
	if !isTimed(&r.trip) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	sum := &s.sums[kindOf(r)]
	sum.count++
	sum.seconds += time.Duration(r.trip.Ended - r.trip.Arrived).Seconds()
}

// assign divides the skipped calls evenly among the selected requests of their kind.
func (s *skippedCalls) assign(selected []*request) {
	var kinds [2][]*request
	for _, r := range selected {
		if isTimed(&r.trip) {
			kinds[kindOf(r)] = append(kinds[kindOf(r)], r)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for kind, requests := range kinds {
		if len(requests) == 0 {
			continue
		}
		sum, n := s.sums[kind], float64(len(requests))
		for _, r := range requests {
			r.represents = callSum{sum.count / n, sum.seconds / n}
		}
		s.sums[kind] = callSum{}
	}
}
