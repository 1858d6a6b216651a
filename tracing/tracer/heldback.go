package tracer

import "sluice/tracing"

// waitsForOwnDisk reports whether a follower's wait for its leader was caused by its own disk. The leader sends no more
// entries while too many are unacknowledged, which looks like a slow link.
func (e *evidence) waitsForOwnDisk(p piece) bool {
	needsEntries := p.name == partForward || p.name == partQuorum || p.name == partCatchup ||
		p.name == partBarrier && p.unfinished // a read that is given up does not record its confirmation
	if !needsEntries || e.trip.Phases != nil {
		return false
	}
	return mostlyDuring(p, e.heldBack)
}

// waitsForDatabase reports whether a request waited for an apply stage that was itself waiting for the database writer.
func (e *evidence) waitsForDatabase(p piece) bool {
	return (p.name == partCommit || p.name == partApply || p.name == partCatchup) && mostlyDuring(p, e.databaseWaits)
}

func mostlyDuring(p piece, intervals []gateInterval) bool {
	var overlap int64
	for _, i := range intervals {
		overlap += max(min(i.to, p.to)-max(i.from, p.from), 0)
	}
	return 2*overlap > p.to-p.from
}

func heldBackSince(t *tracing.Trails, from int64) (intervals []gateInterval) {
	t.HeldBack.Backward(func(st *tracing.Stamp) bool {
		intervals = append(intervals, gateInterval{st.In, st.Out})
		return st.In > from
	})
	return intervals
}
