package simtcp

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	// bufferBytes is how much one direction of a connection holds, in transit or unread, before a write waits.
	bufferBytes = 256 << 10
	// segmentBytes is the most that arrives at once on a throttled link, so that its reader sees steady progress.
	segmentBytes = 8 << 10
	// alertBytes is the size up to which a write never waits. crypto/tls writes an alert in Close, which net/http calls
	// under a mutex, and testing/synctest does not advance its clock while a goroutine waits for that mutex.
	alertBytes = 32
)

// segment is bytes in transit. One without bytes is the end of the stream.
type segment struct {
	data    []byte
	due     time.Time
	inPause bool // of its sender
}

// pipe is one direction of a connection.
type pipe struct {
	link     *link
	sender   *Process
	segments []segment
	bytes    int
	finished bool // the last segment is the end

	readable, writable signal
}

func (p *pipe) push(s segment) {
	if n := len(p.segments); n > 0 && p.segments[n-1].due.After(s.due) {
		s.due = p.segments[n-1].due
	}
	s.inPause = p.sender.pauses > 0
	p.segments, p.bytes = append(p.segments, s), p.bytes+len(s.data)
	if len(p.segments) == 1 {
		p.readable.wake()
	}
}

// hasten lets everything in transit arrive by the given time.
func (p *pipe) hasten(by time.Time) {
	for i := range p.segments {
		if p.segments[i].due.After(by) {
			p.segments[i].due = by
		}
	}
}

// holds reports whether a fault of the link or a pause of the sender keeps s from arriving.
func (p *pipe) holds(s segment) bool {
	return p.link.held() && s.due.After(p.link.heldSince) || s.inPause && p.sender.pauses > 0
}

// next returns when the first segment arrives, or the zero time if there is none or it is held.
func (p *pipe) next() time.Time {
	if len(p.segments) == 0 || p.holds(p.segments[0]) {
		return time.Time{}
	}
	return p.segments[0].due
}

func (p *pipe) arrived() bool {
	due := p.next()
	return !due.IsZero() && !due.After(time.Now())
}

// ended reports whether the end of the stream has arrived, even if bytes before it are unread.
func (p *pipe) ended() bool {
	if !p.finished {
		return false
	}
	last := p.segments[len(p.segments)-1]
	return !last.due.After(time.Now()) && !p.holds(last)
}

// take moves the bytes that have arrived to b.
func (p *pipe) take(b []byte) (n int) {
	for n < len(b) && p.arrived() && p.segments[0].data != nil {
		s := &p.segments[0]
		copied := copy(b[n:], s.data)
		n, s.data = n+copied, s.data[copied:]
		if len(s.data) == 0 {
			*s, p.segments = segment{}, p.segments[1:]
		}
	}
	p.bytes -= n
	p.writable.wake()
	return n
}

// dropUnsent drops the bytes that have not arrived.
func (p *pipe) dropUnsent() {
	p.segments = slices.DeleteFunc(p.segments, func(s segment) bool { return s.data != nil && s.due.After(time.Now()) })
	delete(p.link.busy, p)
}

// finish sends the end of the stream.
func (n *Network) finish(p *pipe) {
	if !p.finished {
		p.finished = true
		p.push(segment{due: n.send(p, 0)})
	}
}

// conn is one end of a connection.
type conn struct {
	process       *Process
	local, remote netip.AddrPort
	in, out       *pipe

	readDeadline, writeDeadline time.Time
	discards                    bool  // what it has not sent, when it is closed
	failure                     error // net.ErrClosed, or a reset
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) Read(b []byte) (int, error) {
	mu := &c.process.net.mu
	mu.Lock()
	defer mu.Unlock()
	for {
		c.process.awaitResume()
		if err := c.check("read", c.readDeadline); err != nil || len(b) == 0 {
			return 0, err
		}
		if !c.in.arrived() {
			c.in.readable.wait(mu, earlier(c.in.next(), c.readDeadline), nil)
		} else if n := c.in.take(b); n > 0 {
			return n, nil
		} else {
			return 0, io.EOF
		}
	}
}

func (c *conn) Write(b []byte) (written int, err error) {
	n := c.process.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		if err := c.check("write", c.writeDeadline); err != nil || written == len(b) {
			return written, err
		}
		if c.in.ended() { // no connection is ever half closed
			return written, c.opError("write", os.NewSyscallError("write", syscall.EPIPE))
		}
		size := min(len(b)-written, bufferBytes-c.out.bytes)
		if c.out.link.BytesPerSecond > 0 {
			size = min(size, segmentBytes)
		}
		if len(b) <= alertBytes {
			size = len(b)
		}
		if size <= 0 {
			c.out.writable.wait(&n.mu, earlier(time.Now().Add(time.Second), c.writeDeadline), nil)
			continue
		}
		c.out.push(segment{data: bytes.Clone(b[written : written+size]), due: n.send(c.out, size)})
		written += size
	}
}

// check returns why a call cannot proceed.
func (c *conn) check(op string, deadline time.Time) error {
	switch {
	case c.failure != nil:
		return c.opError(op, c.failure)
	case !deadline.IsZero() && !deadline.After(time.Now()):
		return c.opError(op, os.ErrDeadlineExceeded)
	}
	return nil
}

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *conn) Close() error {
	c.process.net.mu.Lock()
	defer c.process.net.mu.Unlock()
	if c.failure == net.ErrClosed {
		return c.opError("close", net.ErrClosed)
	}
	c.close(false)
	return nil
}

func (c *conn) close(silently bool) {
	if c.discards {
		c.out.dropUnsent()
	}
	if c.failure == nil && !silently {
		c.process.net.finish(c.out)
	}
	c.fail(net.ErrClosed)
}

func (c *conn) reset() { c.fail(os.NewSyscallError("read", syscall.ECONNRESET)) }

func (c *conn) fail(err error) {
	c.failure = err
	delete(c.process.net.conns, c)
	c.in.readable.wake()
	c.out.writable.wake()
}

// SetLinger with 0 makes Close discard what has not been sent.
func (c *conn) SetLinger(seconds int) error {
	c.process.net.mu.Lock()
	defer c.process.net.mu.Unlock()
	c.discards = seconds == 0
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t) // cannot fail
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.process.net.mu.Lock()
	defer c.process.net.mu.Unlock()
	c.readDeadline = t
	c.in.readable.wake()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.process.net.mu.Lock()
	defer c.process.net.mu.Unlock()
	c.writeDeadline = t
	c.out.writable.wake()
	return nil
}

// earlier returns the earlier of two times, where the zero time means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
