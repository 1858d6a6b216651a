package h2

import (
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/mem"
)

// RequestLimit configures a RequestBudget. All fields are required.
type RequestLimit struct {
	// BytesMax is the sum of the requests' lengths. A single request may exceed it.
	BytesMax int64
	// Refuse returns the error for a request that does not fit. It must not block.
	Refuse func() error
	// Stall is how long a connection's incomplete requests may receive no data. After that, the connection is closed
	// if a request does not fit, so that a dead client cannot keep the memory from other clients.
	Stall time.Duration
	// Stalled is called with the client's address before such a connection is closed.
	Stalled func(net.Addr)
}

// RequestBudget bounds the memory of unary requests above 16 KiB, on all connections of the servers that share it. A
// request counts from the arrival of its length until its buffer is freed; a compressed one counts again once it is
// decompressed.
//
// A client interleaves the frames of its calls, so a burst of large requests is incomplete all at once. Flow control
// cannot bound that: every call has its own window, and withholding the rest could leave all of them incomplete.
type RequestBudget struct {
	limit RequestLimit

	mu         sync.Mutex // guards below; taken by readers and handlers, also under a connection's mu
	used       int64
	incomplete map[*conn]int // number of counted requests that are still arriving
	nextSweep  time.Time
}

// NewRequestBudget returns an unused budget, or nil for no limit if BytesMax is 0.
func NewRequestBudget(limit RequestLimit) *RequestBudget {
	if limit.BytesMax == 0 {
		return nil
	}
	return &RequestBudget{limit: limit, incomplete: map[*conn]int{}}
}

// reserve returns a buffer of n bytes for a request that fits, and otherwise nil. The buffer belongs to budgetPool.
func (b *RequestBudget) reserve(n int) *[]byte {
	b.mu.Lock()
	if b.used > 0 && b.used+int64(n) > b.limit.BytesMax {
		b.closeStalled()
		b.mu.Unlock()
		return nil
	}
	b.used += int64(n)
	b.mu.Unlock()
	return (*budgetPool)(b).Get(n)
}

// countIncomplete changes the number of incomplete requests of c.
func (b *RequestBudget) countIncomplete(c *conn, delta int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.incomplete[c] += delta; b.incomplete[c] == 0 {
		delete(b.incomplete, c)
	}
}

// sweepsPerStall limits how often a flood of refusals searches for stalled connections.
const sweepsPerStall = 5

// closeStalled closes the connections whose incomplete requests have stalled. b.mu is held.
func (b *RequestBudget) closeStalled() {
	now := time.Now()
	if now.Before(b.nextSweep) {
		return
	}
	b.nextSweep = now.Add(b.limit.Stall / sweepsPerStall)
	for c := range b.incomplete {
		if now.Sub(c.opened)-time.Duration(c.lastProgress.Load()) >= b.limit.Stall {
			go func() { // closing TLS writes, and may wait
				b.limit.Stalled(c.peer.Addr)
				c.abort()
			}()
		}
	}
}

// budgetPool is the mem.BufferPool of counted requests. Its buffers have the exact size, whereas those of
// Config.Buffers can be four times as large. Freeing one releases its reservation.
type budgetPool RequestBudget

func (*budgetPool) Get(n int) *[]byte {
	buf := make([]byte, n)
	return &buf
}

func (p *budgetPool) Put(buf *[]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used -= int64(cap(*buf))
}

// budgetFor returns the budget that a message of n bytes counts towards, or nil.
func (s *stream) budgetFor(n int) *RequestBudget {
	if n <= bodyBytesFirst || s.method.unary == nil {
		return nil
	}
	return s.c.srv.cfg.Incoming
}

// openBody gives the message that begins a buffer, or refuses it. The connection's reader calls it.
func (s *stream) openBody() error {
	if b := s.budgetFor(s.want); b == nil {
		s.body = s.c.srv.cfg.Buffers.Get(min(s.want, bodyBytesFirst))
	} else {
		if s.body = b.reserve(s.want); s.body == nil {
			return b.limit.Refuse()
		}
		s.reserved = true
		s.noteProgress()
		b.countIncomplete(s.c, 1)
	}
	*s.body = (*s.body)[:0]
	return nil
}

// noteProgress records that data of the stream's message has arrived.
func (s *stream) noteProgress() {
	if s.reserved {
		s.c.lastProgress.Store(int64(time.Since(s.c.opened)))
	}
}

// closeBody ends a message that is complete or abandoned, and returns the pool that its buffer belongs to.
func (s *stream) closeBody() mem.BufferPool {
	cfg := &s.c.srv.cfg
	if !s.reserved {
		return cfg.Buffers
	}
	s.reserved = false
	cfg.Incoming.countIncomplete(s.c, -1)
	return (*budgetPool)(cfg.Incoming)
}

// admitDecompressed copies a decompressed message into one buffer, or refuses it.
func (s *stream) admitDecompressed(plain mem.BufferSlice) (mem.Buffer, error) {
	b := s.budgetFor(plain.Len())
	if b == nil {
		return plain.MaterializeToBuffer(s.c.srv.cfg.Buffers), nil
	}
	buf := b.reserve(plain.Len())
	if buf == nil {
		return nil, b.limit.Refuse()
	}
	plain.CopyTo(*buf)
	return mem.NewBuffer(buf, (*budgetPool)(b)), nil
}
