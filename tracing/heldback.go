package tracing

// waitsForOwnDisk reports whether a follower's wait for its leader was caused by its own disk. The leader sends no more
// entries while too many are unacknowledged, which looks like a slow link.
func (e *evidence) waitsForOwnDisk(p piece) bool {
	needsEntries := p.name == partForward || p.name == partQuorum || p.name == partCatchup ||
		p.name == partBarrier && p.unfinished // a read that is given up does not record its confirmation
	if !needsEntries || e.trip.Phases != nil {
		return false
	}
	var held int64
	e.heldBack.backward(func(st *Stamp) bool {
		held += max(min(st.Out, p.to)-max(st.In, p.from), 0)
		return st.In > p.from
	})
	return 2*held > p.to-p.from
}
