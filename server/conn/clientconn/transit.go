package clientconn

import "time"

const (
	// slowLinkByteTime is what one byte takes at 1 Mbit/s.
	slowLinkByteTime = 8 * time.Microsecond
	// transitMax bounds the estimate for a connection that is faster than that. It is below a member's stop timeout.
	transitMax = 6 * time.Second
)

// CountWritten records n bytes of output. A writer that bypasses c to reach the socket must call it.
func (c *Conn) CountWritten(n int64) {
	c.written.Add(n)
	c.noteOutput()
	now := time.Since(c.Accepted)
	arrival := max(time.Duration(c.arrival.Load()), now) + time.Duration(n)*slowLinkByteTime
	c.arrival.Store(int64(min(arrival, now+transitMax)))
}

// InTransit reports whether a slow link would still be carrying what was written. The socket cannot tell, because a TCP
// load balancer acknowledges megabytes that it has not delivered.
func (c *Conn) InTransit() bool { return time.Since(c.Accepted) < time.Duration(c.arrival.Load()) }
