package h2

import (
	"context"
	"errors"
	"net"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Diverter sends clients to their other endpoints while the server cannot serve them. gRPC clients repeat a call that
// a GOAWAY declares unprocessed, and their balancers avoid an address whose handshake fails.
//
// client identifies a client across its connections, as far as that is possible before its first call: by its host
// and its first SETTINGS frame, which differs between libraries.
type Diverter interface {
	// Active reports whether anything may be diverted now. It is called for every call, and must not block.
	Active() bool
	// Divert returns a reason if the call must not start. request is the message of a unary call, unless that is
	// compressed. Divert must not block or keep its arguments.
	Divert(ctx context.Context, client, method string, request []byte) (reason string)
	// Admit reports whether the handshake of a new connection is completed. It may wait briefly.
	Admit(client string) bool
}

// Drain gracefully ends the call's connection: calls in flight continue, and the client reconnects for new ones.
func (c Call) Drain() { c.c.drain() }

// Refuse resets the call with REFUSED_STREAM, which makes gRPC clients repeat it once by themselves. It must therefore
// be safe to repeat. Refuse does nothing once the response has begun.
func (c Call) Refuse() {
	c.c.mu.Lock()
	if s := c.c.streams[c.id]; s != nil && !s.headerSent {
		c.c.resetStream(s, http2.ErrCodeRefusedStream, endCancelled)
	}
	c.c.writeSoon()
}

var errNotAdmitted = errors.New("the client was diverted")

// identify derives c.client from the payload of the first SETTINGS frame.
func (c *conn) identify(settings []byte) {
	if c.client == "" && c.srv.cfg.Diverter != nil {
		host, _, _ := net.SplitHostPort(c.nc.RemoteAddr().String()) // empty for a Unix socket
		c.client = host + " " + string(settings)
	}
}

// handshake exchanges prefaces. While the diverter is active, the server's preface waits for its decision.
func (c *conn) handshake() error {
	d := c.srv.cfg.Diverter
	c.mu.Lock()
	withheld := d != nil && d.Active() && !c.writing
	c.writing = c.writing || withheld
	c.mu.Unlock()
	err := c.greet()
	if !withheld {
		return err
	}
	if err == nil && !d.Admit(c.client) {
		c.report("diverted", "refused the next connection of a diverted client")
		return errNotAdmitted
	}
	c.mu.Lock()
	c.writing = false
	c.writeSoon()
	return err
}

// diverted is called when the handler of s is due, and reports whether the call was diverted instead. mu is held.
//
// A GOAWAY declares all later calls unprocessed too, and clients repeat even writes after it. So it is only sent if
// no later call has started.
func (c *conn) diverted(s *stream) bool {
	if s.id <= c.startedID {
		return false
	}
	var reason string
	if d := c.srv.cfg.Diverter; d != nil && c.phase < leaving && d.Active() {
		var request []byte
		if s.first.buf != nil && s.first.compressed == 0 {
			request = s.first.buf.ReadOnlyData()
		}
		reason = d.Divert(s, c.client, s.method.path, request)
	}
	if reason == "" {
		c.startedID = s.id
		return false
	}
	c.phase, c.lastID = leaving, c.startedID
	c.out = appendGoAway(c.out, c.lastID, http2.ErrCodeNo, reason)
	for id, later := range c.streams {
		if id > c.lastID {
			if refused := c.srv.cfg.Refused; refused != nil && later.method != nil && !later.method.web {
				refused(later, later.method.path, status.Error(codes.Unavailable, reason))
			}
			c.retire(later, endCancelled)
		}
	}
	c.checkFinished()
	go c.report("diverted", reason)
	return true
}
