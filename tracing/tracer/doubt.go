package tracer

import (
	"time"

	"sluice/internal/cause"
)

// causeOf names the cause behind a verdict, unless the evidence leaves a doubt.
func (e *evidence) causeOf(verdict culprit, costs map[culprit]time.Duration) string {
	if verdict == election {
		return cause.Leader
	}
	kind, byKind := cause.Of(verdict.word), map[string]time.Duration{}
	for c, cost := range costs {
		byKind[cause.Of(c.word)] += cost
	}
	for other, cost := range byKind {
		if other != kind && 5*cost >= 4*byKind[kind] {
			return cause.Unknown
		}
	}
	around := piece{from: e.trip.Arrived - int64(pulseLate), to: e.trip.Ended}
	// The counters do not say which requests waited for a CPU. A member that mostly had one is only a suspect.
	if member := e.other(verdict.where); verdict.word == VerdictCPU && member != nil {
		if s := e.starvedDuring(around, member); s.longest < severeDelay && 2*s.likely < around.to-around.from {
			return cause.Unknown
		}
	}
	if kind == cause.CPU || kind == cause.Flood || kind == cause.Watchers || kind == cause.Pause {
		return kind
	}
	// A starved member takes its timestamps late, so any of its steps can look slow.
	for _, member := range []*Story{&e.own, e.other(verdict.where)} {
		s := e.starvedDuring(around, member)
		if s.longest >= max(severeDelay, int64(costs[verdict])/8) && 3*s.likely >= 2*(around.to-around.from) {
			return cause.Unknown
		}
	}
	return kind
}
