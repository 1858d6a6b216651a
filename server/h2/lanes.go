package h2

import (
	"encoding/binary"

	"google.golang.org/grpc/mem"

	"sluice/internal/gates"
)

// This file enforces a WriteLimit. A handler takes more than ten times the memory of a small request, so a burst is
// much cheaper to hold before its handlers start.

const (
	// handlerBytes is what a running write holds besides its request: a stack, a stream and a pooled buffer.
	handlerBytes = 24 << 10
	// writeCopies is how often a write is copied: the request, the log entry, the database buffer and the page.
	writeCopies = 4
	// queuedBytes is the same for a waiting write: a stream with its headers and timer, and a claim.
	queuedBytes = 2 << 10
)

// lane is the running and waiting writes of one size class. RequestBudget.mu guards it.
type lane struct {
	max, used int64
	waiting   fairQueue
}

func (l *lane) fits(cost int64) bool { return l.used == 0 || l.used+cost <= l.max }

// slot is a running write's part of a lane. The zero value is none.
type slot struct {
	lane   *lane
	cost   int64
	waited bool
}

// admit reports whether the handler of a complete request may start now. If not, the budget calls resume later. A
// refused request is replaced with its error, and may start. c.mu is held.
func (b *RequestBudget) admit(s *stream) bool {
	if s.parked {
		return false
	}
	want := b.slotFor(s)
	if want.lane == nil && s.claim == nil {
		return true
	}
	b.mu.Lock()
	l := want.lane
	if l == nil || l.waiting.len == 0 && l.fits(want.cost) || b.limit.BytesMax() == 0 {
		if s.slot = want; l != nil {
			l.used += want.cost
		}
		if s.claim != nil {
			s.claim.settle()
			b.extend(nil)
		}
		b.mu.Unlock()
		return true
	}
	var err error
	small := s.claim == nil
	if small {
		s.claim, err = b.reserve(s.c, s.id, s.want+queuedBytes)
	}
	if err == nil {
		s.claim.need, s.parked = want.cost, true
		l.waiting.push(s.claim)
		s.claim.wait = s.beginWait(gates.RunningWrites)
	}
	b.mu.Unlock()
	switch {
	case err != nil:
		s.first.free()
		s.first = message{err: err}
	case small && s.first.buf != nil: // its pooled buffer is larger than what was counted
		exact := append(mem.SliceBuffer(nil), s.first.buf.ReadOnlyData()...)
		s.first.buf.Free()
		s.first.buf = exact
	}
	return !s.parked
}

// slotFor returns the slot that a complete request needs.
func (b *RequestBudget) slotFor(s *stream) slot {
	w, m := b.limit.Writes, &s.first
	if w == nil || m.err != nil || m.buf == nil {
		return slot{}
	}
	request := m.buf.ReadOnlyData()
	size := int64(len(request))
	if m.compressed != 0 {
		if s.encoding == "gzip" && size >= 4 { // its trailer has the full size; expand refuses what does not fit
			full := int64(binary.LittleEndian.Uint32(request[size-4:]))
			size = max(size, min(full, int64(s.c.srv.cfg.MessageBytesMax)))
		}
		request = nil
	}
	switch {
	case !w.IsWrite(s.method.path, request):
		return slot{}
	case size <= bodyBytesFirst:
		return slot{lane: &b.small, cost: writeCopies*size + handlerBytes}
	}
	return slot{lane: &b.large, cost: writeCopies*size + handlerBytes}
}

// vacate returns a slot, and resumes the writes that then fit.
func (b *RequestBudget) vacate(held slot) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := held.lane
	l.used -= held.cost
	for cl := l.waiting.first(); cl != nil && l.fits(cl.need); cl = l.waiting.first() {
		l.waiting.take(cl)
		l.used += cl.need
		cl.settle()
		go cl.conn.resume(cl.id, slot{lane: l, cost: cl.need, waited: true})
	}
	b.extend(nil)
}

// resume starts the handler of a write that has waited, unless its call has ended.
func (c *conn) resume(id uint32, granted slot) {
	c.mu.Lock()
	s := c.streams[id]
	if s == nil {
		c.mu.Unlock()
		c.srv.cfg.Incoming.vacate(granted)
		return
	}
	s.unpark()
	s.slot, s.due, s.running = granted, false, true
	c.running++
	c.mu.Unlock()
	c.srv.workers.run(s)
}

// unpark ends a write's wait. The claim of a small request ends with it, that of a large one with its buffer. c.mu is
// held.
func (s *stream) unpark() {
	if s.parked && !s.counted(s.want) {
		s.claim.Put(nil)
	}
	s.parked = false
}
