package tracing

import (
	"maps"
	"sync"
)

// EntrySlots is how many of a member's newest entries can be found by their request ID.
const EntrySlots = 8192

// Entries remembers where this member's requests entered its log, so that a request that ends without an outcome still
// has its stages. A nil Entries records nothing. It is safe for concurrent use.
type Entries struct {
	mu      sync.Mutex // guards the fields below
	slots   [EntrySlots]struct{ id, term, index uint64 }
	skipped map[uint64]uint64 // by peer, the last index that it may not trace
}

// Record notes that the request with this ID became an entry. A member's IDs are consecutive.
func (e *Entries) Record(id, term, index uint64) {
	if e == nil {
		return
	}
	e.mu.Lock()
	slot := &e.slots[id%EntrySlots]
	slot.id, slot.term, slot.index = id, term, index
	e.mu.Unlock()
}

// SnapshotSent notes that a peer gets the entries up to index as a snapshot or late, and may have no spans for them.
func (e *Entries) SnapshotSent(peer, index uint64) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.skipped == nil {
		e.skipped = map[uint64]uint64{}
	}
	e.skipped[peer] = max(e.skipped[peer], index)
}

// KeepOnly forgets the peers that have left the cluster.
func (e *Entries) KeepOnly(isMember func(id uint64) bool) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.skipped, func(peer, _ uint64) bool { return !isMember(peer) })
}

// SkippedBy returns the last index that a peer may not trace.
func (e *Entries) SkippedBy(peer uint64) uint64 {
	if e == nil {
		return 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.skipped[peer]
}

// Locate completes the trip of a proposal without an outcome. It sets the entry's position, or the stage in which the
// proposal was stuck before it had one.
func (t *Trails) Locate(trip *Trip) {
	if t == nil || t.Entries == nil {
		return
	}
	t.Entries.mu.Lock()
	slot := t.Entries.slots[trip.Proposal%EntrySlots]
	t.Entries.mu.Unlock()
	if slot.id == trip.Proposal {
		trip.Term, trip.Index = slot.term, slot.index
	} else if slot.id < trip.Proposal && trip.Interrupted() { // a later request may have replaced it otherwise
		t.Append.Backward(func(st *Stamp) bool {
			trip.Unappended, trip.Leader = st.In <= trip.Handed, st.Peer
			return !trip.Unappended
		})
	}
}
