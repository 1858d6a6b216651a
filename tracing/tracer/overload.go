package tracer

import (
	"slices"

	"sluice/internal/cause"
	"sluice/internal/loads"
)

// From these rates in bytes per second, a flood explains queues and a lack of CPU time, and also a busy disk.
const floodsCPU, floodsDisk = 1 << 20, 16 << 20

// flood returns the rate of a client that floods the cluster, or 0, and the member that it writes to.
func (e *evidence) flood(pieces []piece) (rate float64, member uint64) {
	traffic := map[uint64]loads.Traffic{}
	if e.own.load != nil {
		traffic[e.self] = *e.own.load
	}
	for i := range e.others {
		if s := &e.others[i]; s.load != nil {
			traffic[s.Member] = *s.load
		}
	}
	rate, member = loads.FindFlood(traffic)
	if rate < floodsDisk && slices.ContainsFunc(pieces, func(p piece) bool {
		c := e.blame(p)
		return cause.Of(c.word) == cause.Disk && e.alwaysSlow(p, c)
	}) {
		return 0, 0 // a healthy disk would keep up
	}
	return rate, member
}

// unlessFlooded replaces a busy resource as the culprit with the flood that keeps it busy.
func unlessFlooded(c culprit, rate float64, member uint64) culprit {
	switch kind := cause.Of(c.word); {
	case rate >= floodsCPU && (kind == cause.CPU || kind == cause.Unknown || kind == cause.Setting),
		rate >= floodsDisk && kind == cause.Disk:
		return culprit{cause.Flood, member}
	}
	return c
}

// fanOutMin is the rate of watch events per second that explains a lack of CPU time.
const fanOutMin = 200_000

// unlessFanningOut blames a member's watchers for the CPU time that their events take.
func (e *evidence) unlessFanningOut(c culprit) culprit {
	if s := e.other(c.where); c.word == VerdictCPU && s != nil && s.load != nil && s.load.Events >= fanOutMin {
		c.word = cause.Watchers
	}
	return c
}
