package h2

// A client interleaves the frames of its calls, so a burst of large requests is incomplete all at once. Flow control
// cannot bound that: every call has its own window, and withholding the rest could leave all of them incomplete.
// The limit is per connection, so that a client that stops halfway through a request affects no other.

// RequestLimit bounds the incomplete unary requests of one connection. The zero value is no limit.
type RequestLimit struct {
	// BytesMax is the sum of their announced lengths. Requests of up to 16 KiB do not count, and a single request may
	// exceed the limit.
	BytesMax int64
	// Refuse returns the error for a request that does not fit. It must not block.
	Refuse func() error
}

// reserveBody counts the message that begins against the connection's limit, and reports whether it fits. The
// connection's reader calls it.
func (s *stream) reserveBody() bool {
	limit := s.c.srv.cfg.Incomplete.BytesMax
	if limit == 0 || s.want <= bodyBytesFirst || s.method.unary == nil {
		return true
	}
	n := int64(s.want)
	if others := s.c.incomplete.Load(); others > 0 && others+n > limit {
		return false
	}
	s.c.incomplete.Add(n)
	s.reserved = true
	return true
}

// releaseBody undoes reserveBody once the message is complete or abandoned.
func (s *stream) releaseBody() {
	if s.reserved {
		s.reserved = false
		s.c.incomplete.Add(-int64(s.want))
	}
}
