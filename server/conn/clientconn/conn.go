// Package clientconn holds the state of accepted client connections: TLS state, identity and resources to
// release on close. A handler finds its connection with FromContext, whichever server handles the call.
package clientconn

import (
	"bytes"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
)

// Conn is an accepted connection, below TLS.
type Conn struct {
	net.Conn
	Accepted time.Time
	// BeforeClose is called by each Close. It may be nil, and must be set before the connection is served.
	BeforeClose func()

	// Set by the TLS handshake, before the connection is served.
	OffersHTTP1 bool                 // the ClientHello offered HTTP/1.1, or no protocol
	TLS         *tls.ConnectionState // nil for plaintext

	remote    string
	host      string
	inProcess bool
	tracker   *Tracker // may be nil
	peeked    []byte   // read by Peek and not yet returned by Read
	records   records  // of the TLS write in progress
	backlog   backlog

	deliveries *Deliveries // nil unless it watches the connection; set before the connection is served
	listed     atomic.Bool // in deliveries.written; set by the writer, cleared by each look

	user atomic.Pointer[string] // written and read by handlers

	received   atomic.Int64 // written by the reader, read by handlers
	written    atomic.Int64 // bytes; written by the writer, read during a stop
	arrival    atomic.Int64 // a time.Duration since Accepted, see InTransit; written and read likewise
	stallLimit atomic.Int64 // a time.Duration; written by a handler, read by the writer

	mu        sync.Mutex // guards the fields below; taken by handlers, transport writers and Close
	id        uint64     // 0 until ID is first called
	closed    bool
	resources map[Resource]struct{}
}

// Resource is released when its connection closes. Responses use this to return their read budget, because grpc-go
// drops queued data without freeing it.
type Resource interface{ Release() }

// New wraps raw. tracker may be nil.
func New(raw net.Conn, tracker *Tracker) *Conn {
	remote := raw.RemoteAddr()
	return &Conn{
		Conn: raw, Accepted: time.Now(), remote: remote.String(), host: hostOf(remote), tracker: tracker,
		inProcess: remote == MemoryAddr{},
	}
}

// Remote returns the remote address without allocating.
func (c *Conn) Remote() string { return c.remote }

// ID returns a positive number that is unique among the connections of a Tracker. A nil connection has ID 0.
func (c *Conn) ID() uint64 {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.id == 0 {
		c.id = c.tracker.lastID.Add(1)
	}
	return c.id
}

// Read returns any peeked bytes first.
func (c *Conn) Read(p []byte) (int, error) {
	if len(c.peeked) == 0 {
		c.backlog.advance()
		n, err := c.Conn.Read(p)
		c.backlog.read += int64(n)
		if n > 0 {
			c.noteRead()
		}
		return n, err
	}
	n := copy(p, c.peeked)
	c.peeked = c.peeked[n:]
	return n, nil
}

// Transferred returns the bytes that the server has read and handled, and those that it has written.
func (c *Conn) Transferred() (read, written int64) { return c.backlog.handled.Load(), c.written.Load() }

// Below returns the Conn that c is, or that it runs over with TLS. Otherwise it returns nil.
func Below(c net.Conn) *Conn {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	below, _ := c.(*Conn)
	return below
}

// Attach releases r when the connection closes, or immediately if it is already closed.
func (c *Conn) Attach(r Resource) {
	c.mu.Lock()
	if !c.closed {
		if c.resources == nil {
			c.resources = make(map[Resource]struct{})
		}
		c.resources[r] = struct{}{}
		c.mu.Unlock()
		return
	}
	c.mu.Unlock()
	r.Release()
}

// Detach undoes Attach.
func (c *Conn) Detach(r Resource) {
	c.mu.Lock()
	delete(c.resources, r)
	c.mu.Unlock()
}

// Close closes the connection and releases the attached resources.
func (c *Conn) Close() error {
	if c.BeforeClose != nil {
		c.BeforeClose()
	}
	err := c.Conn.Close()
	c.mu.Lock()
	c.closed = true
	resources := c.resources
	c.resources = nil
	c.mu.Unlock()
	for r := range resources {
		r.Release()
	}
	return err
}

// Peek returns the first n bytes of the connection without consuming them.
func (c *Conn) Peek(n int) ([]byte, error) {
	for len(c.peeked) < n {
		b := make([]byte, n-len(c.peeked))
		m, err := c.Conn.Read(b)
		c.backlog.read += int64(m)
		c.peeked = append(c.peeked, b[:m]...)
		if err != nil {
			return nil, err
		}
	}
	return c.peeked[:n], nil
}

// SpeaksHTTP2 reports whether the connection starts with the HTTP/2 preface. It stops reading at the first mismatch.
func (c *Conn) SpeaksHTTP2() (bool, error) {
	for n := 1; ; n = min(len(c.peeked)+1, len(http2.ClientPreface)) {
		if _, err := c.Peek(n); err != nil {
			return false, err
		}
		if !bytes.HasPrefix([]byte(http2.ClientPreface), c.peeked) {
			return false, nil
		}
		if len(c.peeked) == len(http2.ClientPreface) {
			return true, nil
		}
	}
}

// MemoryAddr is the address of the in-process listener.
type MemoryAddr struct{}

func (MemoryAddr) Network() string { return "memory" }

func (MemoryAddr) String() string { return "local" }
