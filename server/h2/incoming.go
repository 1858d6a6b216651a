package h2

import "google.golang.org/grpc/mem"

// budget returns the budget of the stream's large messages, or nil.
func (s *stream) budget() *RequestBudget {
	if s.method.unary == nil {
		return nil
	}
	return s.c.srv.cfg.Incoming
}

// counted reports whether a message of n bytes counts towards the budget.
func (s *stream) counted(n int) bool { return n > bodyBytesFirst && s.budget() != nil }

// openBody allocates the buffer of a new message, or refuses the message. The connection's reader calls it.
func (s *stream) openBody() (err error) {
	if !s.counted(s.want) {
		s.body = s.c.srv.cfg.Buffers.Get(min(s.want, bodyBytesFirst))
	} else if s.body, err = s.budget().reserve(s.want, s.c); err != nil {
		return err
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
	cfg.Incoming.endUpload(s.want, s.c)
	return (*budgetPool)(cfg.Incoming)
}

// expand returns the content of a compressed message in one buffer, or refuses it. It frees m.
func (s *stream) expand(m *message) (mem.Buffer, error) {
	b := s.budget()
	if b != nil {
		b.decompressing <- struct{}{}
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
	buf, err := b.reserve(plain.Len(), nil)
	if err != nil {
		return nil, err
	}
	plain.CopyTo(*buf)
	return mem.NewBuffer(buf, (*budgetPool)(b)), nil
}
