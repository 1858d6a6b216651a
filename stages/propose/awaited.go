package propose

import (
	"sync"
	"sync/atomic"
)

// Awaited reports whether a caller on this member is waiting for the result of request id. A request is registered
// before it is proposed, so false is final for a committed entry. Any goroutine may call it.
func (s *Stage) Awaited(id uint64) bool { return s.registry.ids.has(id) }

// idSet is a set of request IDs that the loop publishes. Only the loop writes it; apply and replicate read it.
//
// IDs are sequential, so nearly every ID finds the slot at its low bits free and costs no allocation. An ID never
// moves between slots and overflow, so a concurrent reader cannot miss it.
type idSet struct {
	slots      []atomic.Uint64 // a power of two; 0 marks a free slot
	overflow   sync.Map        // IDs whose slot was taken
	overflowed atomic.Int64    // size of overflow
}

func newIDSet(slots int) *idSet { return &idSet{slots: make([]atomic.Uint64, ceilPower(slots))} }

func (s *idSet) slot(id uint64) *atomic.Uint64 { return &s.slots[id&uint64(len(s.slots)-1)] }

func (s *idSet) add(id uint64) {
	if !s.slot(id).CompareAndSwap(0, id) {
		s.overflow.Store(id, struct{}{})
		s.overflowed.Add(1)
	}
}

// remove deletes id, which must be in the set.
func (s *idSet) remove(id uint64) {
	if !s.slot(id).CompareAndSwap(id, 0) {
		s.overflow.Delete(id)
		s.overflowed.Add(-1)
	}
}

func (s *idSet) has(id uint64) bool {
	if s.slot(id).Load() == id {
		return id != 0
	}
	if s.overflowed.Load() == 0 {
		return false
	}
	_, ok := s.overflow.Load(id)
	return ok
}

// ceilPower rounds n up to a power of two.
func ceilPower(n int) int {
	p := 1
	for p < n {
		p <<= 1
	}
	return p
}
