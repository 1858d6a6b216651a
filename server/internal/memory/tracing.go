package memory

// Tracing owns the export queue, and as much again for the ring buffers of timestamps.
const Tracing = "tracing"

// AddTracing adds the owner Tracing. Its memory comes out of the value cache, which affects only speed, unless the
// operator has sized that.
func (p *Plan) AddTracing() {
	share := Share{Owner: Tracing, Bytes: bufferBytes, Copies: 2}
	available := usable(p.Limit.Bytes)
	if p.Limit.Bytes > 0 {
		share.Bytes = min(share.Bytes, part(available, 32))
	}
	for i, s := range p.Shares {
		if _, derived := p.Derived[cacheSetting]; derived && s.Owner == ValueCache {
			left := min(s.Bytes, p.Ceilings[cacheSetting]-share.Copies*share.Bytes)
			p.Shares[i].Bytes, p.Derived[cacheSetting], p.Heap = left, left, p.Heap+s.Bytes-left
		}
	}
	p.Shares = append(p.Shares, share)
}
