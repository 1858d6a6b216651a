package clientconn

import (
	"time"

	"sluice/tracing"
)

// readGapMin is the time between two reads from which data can have waited in the socket for long.
const readGapMin = int64(50 * time.Millisecond)

// Received returns a time of tracing.Clock by which all data that has been read had reached this machine, or 0. For a
// member that was paused or starved, that can be long before it read the data. c may be nil.
func (c *Conn) Received() int64 {
	if c == nil {
		return 0
	}
	return c.received.Load()
}

// noteRead updates Received. On a busy connection, it makes no system call.
func (c *Conn) noteRead() {
	at := tracing.Clock()
	if at-c.received.Load() >= readGapMin {
		if socket, ok := c.Conn.(interface{ SinceReceived() time.Duration }); ok {
			age := socket.SinceReceived()
			at = tracing.Clock() - int64(age)
		}
	}
	c.received.Store(at)
}
