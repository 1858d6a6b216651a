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
	// shareFactor times the free part of a lane is the most that one connection may hold when it starts another write.
	shareFactor = 3
)

// lane is the running and waiting writes of one size class. RequestBudget.mu guards it.
//
// A write can hold its slot for long, while it waits for its client to read earlier responses. A connection's share
// therefore shrinks as the lane fills. One gets three quarters, and several still leave room for a newcomer.
type lane struct {
	class     int // indexes account.running
	max, used int64
	waiting   fairQueue
}

func (l *lane) fits(cost int64) bool { return l.used == 0 || l.used+cost <= l.max }

func (l *lane) withinShare(c *conn, cost int64) bool {
	held := c.account.running[l.class]
	return held == 0 || held <= shareFactor*(l.max-l.used-cost)
}

// next returns the waiting write that is served next, or nil if every waiting connection has its share.
func (l *lane) next() *claim {
	for cl := range l.waiting.heads {
		if l.withinShare(cl.conn, cl.need) {
			return cl
		}
	}
	return nil
}

// admits reports whether a new write of c may start before those that are waiting.
func (l *lane) admits(c *conn, cost int64) bool {
	return l.waiting.byConn[c] == nil && l.fits(cost) && l.withinShare(c, cost) && l.next() == nil
}

// charge changes what c holds of the lane.
func (l *lane) charge(c *conn, cost int64) {
	l.used += cost
	c.account.running[l.class] += cost
}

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
	if l == nil || l.admits(s.c, want.cost) || b.limit.BytesMax() == 0 {
		s.slot = want
		if l != nil {
			l.charge(s.c, want.cost)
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

// vacate returns a slot of c, and resumes the writes that then fit.
func (b *RequestBudget) vacate(c *conn, held slot) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := held.lane
	l.charge(c, -held.cost)
	for cl := l.next(); cl != nil && l.fits(cl.need); cl = l.next() {
		l.waiting.take(cl)
		l.charge(cl.conn, cl.need)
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
		c.srv.cfg.Incoming.vacate(c, granted)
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
