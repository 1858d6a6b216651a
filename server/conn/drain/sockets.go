package drain

import (
	"context"
	"io"
	"os"
	"sync"
	"time"

	"sluice/internal/sleep"
	"sluice/server/conn/clientconn"
)

// Time is counted in samples, so that a pause of this process does not look like one of its clients.
const (
	sampleInterval = 25 * time.Millisecond
	// quietSamples is how long a client that has received everything may stay silent without closing its connection.
	quietSamples = int(250 * time.Millisecond / sampleInterval)
	// stallSamples is how long a client may take none of the unsent data. It allows for two retransmission timeouts.
	stallSamples = int(time.Second / sampleInterval)
)

// Sockets keeps the network connections of a stopping server open until their clients have received what was written.
// Closing a socket earlier loses data: the client's next frame makes the kernel reset the connection and discard what
// is unsent. The zero value is ready, and safe for concurrent use.
type Sockets struct {
	mu        sync.Mutex // guards the fields below and those of each socket
	open      map[*clientconn.Conn]*socket
	stopping  bool // closed connections are kept
	releasing bool // no call is in flight any more
}

// socket is the state of one connection.
type socket struct {
	kept      *os.File // holds the socket open after its server has closed the connection
	discarded int64    // bytes read from kept

	last      sample
	inTransit bool // a load balancer may still hold data for the client
	idle      int  // samples since the client last made progress
	released  int  // samples since releasing was set
}

// sample is what is known of a connection's progress at one time.
type sample struct {
	sendQueue
	read, written int64
}

// advanced reports whether the client has made progress since last, or had nothing to receive until now.
func (s sample) advanced(last sample) bool {
	if last.unsentBytes == 0 {
		return s != last
	}
	return s.unsentBytes < last.unsentBytes || s.delivered != last.delivered || s.read != last.read
}

// record adds a sample.
func (k *socket) record(now sample) {
	k.idle++
	if now.advanced(k.last) {
		k.idle = 0
	}
	k.last = now
}

// receiving reports whether data is on its way to a client that takes it, or may be.
func (k *socket) receiving() bool {
	return k.inTransit || k.last.unsentBytes > 0 && k.idle < stallSamples
}

// expired reports whether waiting for the client is over. A server that has not closed the connection yet first gets
// time for its last writes. Data in transit delays only the end of the kept socket, so that the client learns of the
// stop as soon as it has that data.
func (k *socket) expired() bool {
	if k.idle < quietSamples {
		return false
	}
	if k.kept != nil {
		return !k.receiving()
	}
	return k.released >= quietSamples && (k.last.unsentBytes == 0 || !k.receiving())
}

// Track adds a connection that is not being served yet, and returns it.
func (s *Sockets) Track(c *clientconn.Conn) *clientconn.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[*clientconn.Conn]*socket{}
	}
	s.open[c] = new(socket)
	c.BeforeClose = func() { s.keep(c) }
	return c
}

// keep takes over the socket of a connection that its server closes during a stop.
func (s *Sockets) keep(c *clientconn.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.open[c]
	if k == nil || k.kept != nil {
		return
	}
	if s.stopping {
		k.kept = halfClosedCopy(c.Conn)
	}
	if k.kept == nil {
		delete(s.open, c)
		return
	}
	go s.discardInput(c, k)
}

// discardInput reads a kept socket until either side closes it.
func (s *Sockets) discardInput(c *clientconn.Conn, k *socket) {
	buf := make([]byte, 1<<10)
	for {
		n, err := k.kept.Read(buf)
		s.mu.Lock()
		k.discarded += int64(n)
		if err != nil {
			_ = k.kept.Close() // it may be closed already
			delete(s.open, c)
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
	}
}

// BeginStop starts watching the connections. The returned function must be called when no call is in flight any more.
// It closes each connection once its client has received everything or has stopped reading, and all when ctx ends.
func (s *Sockets) BeginStop(ctx context.Context) (release func()) {
	s.set(&s.stopping, true)
	ctx, cancel := context.WithCancel(ctx)
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for sleep.For(ctx, sampleInterval) {
			s.closeIf(s.expire)
		}
		s.set(&s.stopping, false)
		s.closeIf(func(*clientconn.Conn, *socket) bool { return true })
	})
	return func() {
		s.set(&s.releasing, true)
		Until(ctx, func() bool { return !s.Any() })
		cancel()
		sampling.Wait()
	}
}

func (s *Sockets) set(flag *bool, value bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*flag = value
}

// expire samples a connection and reports whether to close it. s.mu is held.
func (s *Sockets) expire(c *clientconn.Conn, k *socket) bool {
	var now sample
	now.read, now.written = c.Transferred()
	now.read += k.discarded
	if k.kept != nil {
		now.sendQueue = sendQueueOf(k.kept)
	} else {
		now.sendQueue = sendQueueOf(c.Conn)
	}
	k.record(now)
	k.inTransit = c.InTransit()
	if s.releasing {
		k.released++
	}
	return k.expired()
}

// closeIf closes the connections for which selected, which runs under s.mu, reports true.
func (s *Sockets) closeIf(selected func(*clientconn.Conn, *socket) bool) {
	var closing []io.Closer
	s.mu.Lock()
	for c, k := range s.open {
		if !selected(c, k) {
			continue
		}
		if k.kept != nil || !k.inTransit { // otherwise Close leaves the socket to keep
			delete(s.open, c)
		}
		if k.kept != nil {
			closing = append(closing, k.kept)
		} else {
			closing = append(closing, c)
		}
	}
	s.mu.Unlock()
	for _, c := range closing {
		_ = c.Close() // its server or its client may have been faster
	}
}

// Any reports whether a connection is open.
func (s *Sockets) Any() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open) > 0
}

// receiving reports, during a stop, whether data is on its way to the client of c.
func (s *Sockets) receiving(c *clientconn.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.open[c]
	return k != nil && k.receiving()
}
