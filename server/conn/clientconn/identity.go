package clientconn

import (
	"net"
	"strings"
	"sync"
	"sync/atomic"
)

// Tracker is the state that the connections of one member share.
type Tracker struct {
	lastID  atomic.Uint64 // see Conn.ID
	relayed sync.Map      // the source of each request in Relay, by its name
}

// NewTracker returns a Tracker without connections.
func NewTracker() *Tracker { return new(Tracker) }

// SetUser records the authenticated user. It allocates only when the user changes.
func (c *Conn) SetUser(user string) {
	if c.User() != user {
		c.user.Store(new(strings.Clone(user)))
	}
}

// User returns the last authenticated user, or "".
func (c *Conn) User() string {
	if user := c.user.Load(); user != nil {
		return *user
	}
	return ""
}

func hostOf(addr net.Addr) string {
	switch a := addr.(type) {
	case *net.TCPAddr:
		return a.IP.String()
	case *net.UnixAddr:
		return "unix"
	}
	return addr.String()
}
