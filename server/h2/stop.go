package h2

import "time"

// stopTimeout replaces drainPatience when the server stops. It allows for two round trips of a long link. A call that
// arrives later is declared unprocessed, so its client can repeat it.
const stopTimeout = 300 * time.Millisecond

// Busy reports, during GracefulStop, whether a call that is not open-ended is in flight or may still arrive.
func (s *Server) Busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if c.busy() {
			return true
		}
	}
	return false
}

func (c *conn) busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.streams {
		if !s.openEnded || s.method.unary != nil && s.final != nil { // a lock's response may wait for the window
			return true
		}
	}
	return !c.closed && c.phase < leaving
}

// Disconnect ends the connections of a server that is no longer Busy, after the responses of their finished calls. It
// cancels the remaining gRPC calls without sending a status. The caller must end the handlers of HTTP requests, and
// close the connections of clients that do not read.
func (s *Server) Disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.disconnect()
	}
}

func (c *conn) disconnect() {
	c.mu.Lock()
	defer c.writeSoon()
	if c.closed {
		return
	}
	for _, s := range c.streams {
		if !s.method.web {
			c.retire(s, endCancelled)
			c.cut = true
		}
	}
	c.checkFinished()
}

// stop starts the end of a connection whose server is stopping.
func (c *conn) stop() {
	c.drain()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase == warned && !c.closed {
		c.leave.Reset(stopTimeout)
	}
}
