package peer

import (
	"cmp"
	"net"
	"sync"
	"time"
)

// ListenerWithTimeouts limits every read and write on the connections that l accepts; 0 selects 5 s, as on etcd's peer
// listener. An idle connection is closed then, and a member that stopped in the middle of a request does not hold it.
//
// A read of a single byte is left alone. It is how net/http notices, while a handler works, that the client has
// left: a handler that takes longer than the limit is not cancelled.
//
// Rule: contract/disk-and-peer.md section 11.1.
func ListenerWithTimeouts(l net.Listener, read, write time.Duration) net.Listener {
	return &limitedListener{Listener: l, readTimeout: cmp.Or(read, opTimeout), writeTimeout: cmp.Or(write, opTimeout)}
}

type limitedListener struct {
	net.Listener
	readTimeout, writeTimeout time.Duration
}

func (l *limitedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &limitedConn{Conn: c, readTimeout: l.readTimeout, writeTimeout: l.writeTimeout}, nil
}

// limitedConn sets a deadline before each operation, never a later one than its user has asked for.
type limitedConn struct {
	net.Conn
	readTimeout, writeTimeout time.Duration

	mu          sync.Mutex // guards what follows, and its order with the deadlines of Conn
	read, write time.Time  // what the user has asked for
}

func (c *limitedConn) Read(p []byte) (int, error) {
	c.mu.Lock()
	d := c.read
	if len(p) != 1 {
		d = earlier(d, c.readTimeout)
	}
	err := c.Conn.SetReadDeadline(d)
	c.mu.Unlock()
	if err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c *limitedConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	err := c.Conn.SetWriteDeadline(earlier(c.write, c.writeTimeout))
	c.mu.Unlock()
	if err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

// earlier is the limit from now on, or d if that is set and sooner.
func earlier(d time.Time, timeout time.Duration) time.Time {
	limit := time.Now().Add(timeout)
	if !d.IsZero() && d.Before(limit) {
		return d
	}
	return limit
}

func (c *limitedConn) SetDeadline(d time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read, c.write = d, d
	return c.Conn.SetDeadline(d)
}

func (c *limitedConn) SetReadDeadline(d time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read = d
	return c.Conn.SetReadDeadline(d)
}

func (c *limitedConn) SetWriteDeadline(d time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.write = d
	return c.Conn.SetWriteDeadline(d)
}
