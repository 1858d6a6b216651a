package memory

import (
	"math"
	"slices"
)

// Tracing owns the export queue, and as much again for the ring buffers of timestamps.
const Tracing = "tracing"

// AddTracing adds the owner Tracing. Its memory comes out of the value cache, which affects only speed, unless the
// operator has sized that. queueBytes is the size that the operator has given the queue, or 0.
func (p *Plan) AddTracing(queueBytes int64) {
	fair := int64(math.MaxInt64)
	if p.Limit.Bytes > 0 {
		fair = part(usable(p.Limit.Bytes), 32)
	}
	share := Share{Owner: Tracing, Bytes: max(min(fair, bufferBytes), queueBytes), Copies: 2}
	if share.Bytes/4 > fair {
		p.Warnings = append(p.Warnings, "trace-span-queue needs "+format(share.Bytes)+", which does not fit")
	}
	for i, s := range p.Shares {
		if _, derived := p.Derived[cacheSetting]; derived && s.Owner == ValueCache {
			left := min(s.Bytes, max(p.Ceilings[cacheSetting]-share.Copies*share.Bytes, granule))
			p.Shares[i].Bytes, p.Derived[cacheSetting], p.Heap = left, left, p.Heap+s.Bytes-left
		}
	}
	p.Shares = append(p.Shares, share)
}

// TracingBytes returns the size of the export queue. If tracing is off at the start, no memory is set aside for it, so
// a member that turns it on later takes half the usual size from the heap's margin.
func (p *Plan) TracingBytes() int64 {
	if slices.ContainsFunc(p.Shares, func(s Share) bool { return s.Owner == Tracing }) {
		return p.Bytes(Tracing)
	}
	trial := Plan{Limit: p.Limit}
	trial.AddTracing(0)
	return trial.Bytes(Tracing) / 2
}
