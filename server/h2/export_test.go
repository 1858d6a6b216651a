package h2

import "context"

// Stuck says whether data of the call is being written: for longer than a moment it is while the client takes
// nothing.
func (c Call) Stuck() bool {
	c.c.mu.Lock()
	defer c.c.mu.Unlock()
	s := c.c.streams[c.id]
	return s != nil && s.flying
}

// Queued is how many bytes of the call wait in its queue.
func (c Call) Queued() int {
	c.c.mu.Lock()
	defer c.c.mu.Unlock()
	if s := c.c.streams[c.id]; s != nil {
		return s.queued
	}
	return 0
}

// Ready is how many calls stand in line to send data, those that are over included.
func (s *Server) Ready() (n int) {
	s.each(func(c *conn) { n += len(c.ready) })
	return n
}

// AllSaid says whether every connection that is left has written its last.
func (s *Server) AllSaid() bool {
	said := true
	s.each(func(c *conn) { said = said && c.phase == finished && !c.writing })
	return said
}

func (s *Server) each(look func(*conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.mu.Lock()
		look(c)
		c.mu.Unlock()
	}
}

// CheckUploads runs n checks for stalled uploads at once, as far as refusals have asked for them.
func (b *RequestBudget) CheckUploads(n int) {
	for range n {
		b.mu.Lock()
		due := b.checksLeft > 0
		b.mu.Unlock()
		if due {
			b.checkUploads()
		}
	}
}

// State returns the counted bytes, and the numbers of requests that wait for their window and for a slot.
func (b *RequestBudget) State() (used int64, withheld, parked int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used + b.small.used + b.large.used, b.withheld.len, b.small.waiting.len + b.large.waiting.len
}

// SetUnserved sets RequestLimit.Unserved before the first request.
func (b *RequestBudget) SetUnserved(fn func(context.Context, string, int, error)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limit.Unserved = fn
}
