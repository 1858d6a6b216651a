package h2

import (
	"google.golang.org/grpc/mem"

	"sluice/internal/gates"
)

// budget returns the budget of the stream's large messages, or nil.
func (s *stream) budget() *RequestBudget {
	if s.method.unary == nil {
		return nil
	}
	return s.c.srv.cfg.Incoming
}

// counted reports whether a message of n bytes counts towards the budget.
func (s *stream) counted(n int) bool { return n > bodyBytesFirst && s.budget() != nil }

// countedBytes returns the buffer size for a counted message of which n bytes have arrived. Beyond recvWindow, data
// arrives only once the budget has reserved the rest.
func (s *stream) countedBytes(n int) int {
	if n < recvWindow {
		return min(s.want, countedGrowth*n, recvWindow)
	}
	return min(s.want, countedGrowth*n)
}

// openBody allocates the first buffer of a new message, or refuses the message. Its size follows the n bytes in the
// current frame, because announcing a length costs a client nothing. The connection's reader calls it.
func (s *stream) openBody(n int) (err error) {
	if !s.counted(s.want) {
		s.body = s.c.srv.cfg.Buffers.Get(min(s.want, n, bodyBytesFirst))
	} else if s.claim, err = s.budget().beginUpload(s, s.want); err != nil {
		return err
	} else {
		s.body = s.claim.Get(s.countedBytes(n))
	}
	*s.body = (*s.body)[:0]
	return nil
}

// closeBody ends a message that is complete or abandoned, and returns the pool that its buffer belongs to.
func (s *stream) closeBody() mem.BufferPool {
	cfg := &s.c.srv.cfg
	if !s.counted(s.want) {
		return cfg.Buffers
	}
	cfg.Incoming.endUpload(s.claim)
	return s.claim
}

// openWindow lets the client send the rest of a request that the budget has withheld.
func (c *conn) openWindow(id uint32) {
	c.mu.Lock()
	if s := c.streams[id]; s != nil && !s.assembling { // otherwise the reader does it at the end of the frame
		s.giveBack()
	}
	c.writeSoon()
}

// expand returns the content of a compressed message in one buffer, or refuses it. It frees m.
func (s *stream) expand(m *message) (mem.Buffer, error) {
	b := s.budget()
	if b != nil {
		select {
		case b.decompressing <- struct{}{}:
		default:
			w := s.beginWait(gates.Decompression)
			b.decompressing <- struct{}{}
			w.end()
		}
		defer func() { <-b.decompressing }()
	}
	plain, err := s.decompress(m.buf)
	m.free()
	if err != nil {
		return nil, err
	}
	defer plain.Free()
	if !s.counted(plain.Len()) {
		return plain.MaterializeToBuffer(s.c.srv.cfg.Buffers), nil
	}
	b.mu.Lock()
	cl, err := b.reserve(nil, 0, plain.Len())
	b.mu.Unlock()
	if err != nil {
		return nil, err
	}
	buf := cl.Get(plain.Len())
	plain.CopyTo(*buf)
	return mem.NewBuffer(buf, cl), nil
}
