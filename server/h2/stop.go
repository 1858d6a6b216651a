package h2

import "time"

const (
	// stopPatience replaces drainPatience when the server stops. It allows for two round trips of a long link. A call
	// that arrives later is declared unprocessed, so its client can repeat it.
	stopPatience = 300 * time.Millisecond
	// stopSilence replaces farewell when the server stops: a client that sends nothing for so long is taken for gone.
	stopSilence = 250 * time.Millisecond
	// stopFarewellMax is how long a stopping server waits for a client that may still be receiving a response.
	stopFarewellMax = 5 * time.Second
)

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
		if !s.openEnded {
			return true
		}
	}
	return !c.closed && c.phase < leaving
}

// Disconnect lets GracefulStop return, once the server is no longer Busy. It cancels the remaining calls without
// sending a status, and closes their connections. Unlike Stop, it first delivers the responses of finished calls.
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
		c.retire(s, endCancelled)
		c.cut = true
	}
	c.checkFinished()
	c.awaitClose() // here too, because a client that does not read keeps the writer from reaching hush
}

// stop starts the end of a connection whose server is stopping.
func (c *conn) stop() {
	c.drain()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopping = true
	if c.phase == warned && !c.closed {
		c.leave.Reset(stopPatience)
	}
}

// awaitClose gives the client of a stopping server time to close the connection, which it does as soon as it has read
// everything. Only one that is still receiving is worth a long wait. mu is held.
func (c *conn) awaitClose() {
	if c.leave != nil {
		c.leave.Stop()
	}
	start := time.Now()
	c.leave = time.AfterFunc(stopSilence, func() {
		c.mu.Lock()
		silence := time.Since(c.opened) - time.Duration(c.lastRead.Load())
		receiving := silence < stopSilence || time.Since(c.largeAt) < stopFarewellMax
		wait := receiving && !c.closed && time.Since(start) < stopFarewellMax
		if wait {
			c.leave.Reset(stopSilence)
		}
		c.mu.Unlock()
		if !wait {
			c.abort()
		}
	})
}
