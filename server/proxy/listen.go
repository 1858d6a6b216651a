package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync"
	"time"

	"sluice/server/conn/clientconn"
	"sluice/server/conn/drain"
	"sluice/server/conn/tlsconfig"
	"sluice/server/conn/transport"
)

// http2Start is how a connection of HTTP/2, and no other of HTTP, begins.
const http2Start = "PRI "

// listener shares an address between gRPC and HTTP. In plaintext the first bytes of a connection tell them apart, under
// TLS the protocols that the client offers: one that offers http/1.1 too may want either.
type listener struct {
	raw        net.Listener
	tls        *tls.Config // nil: plaintext
	rejected   transport.Rejected
	grpc, http *side

	ctx     context.Context // of the handshakes
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newListener(raw net.Listener, secure *tls.Config, rejected transport.Rejected) *listener {
	l := &listener{raw: raw, tls: secure, rejected: rejected}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.grpc = &side{listener: l, conns: make(chan net.Conn)}
	l.http = &side{listener: l, conns: make(chan net.Conn)}
	return l
}

// run accepts connections until the listener is closed.
func (l *listener) run(sockets *drain.Sockets) error {
	defer l.running.Wait()
	defer l.close()
	return transport.AcceptAll(l.raw, func(c net.Conn) {
		l.running.Go(func() { l.welcome(sockets.Track(clientconn.New(c, nil))) })
	})
}

func (l *listener) close() {
	l.cancel()
	l.raw.Close()
}

// welcome finds out what a connection is for, and hands it over.
func (l *listener) welcome(c *clientconn.Conn) {
	stop := context.AfterFunc(l.ctx, func() { c.Close() })
	ready, to, err := l.sort(c)
	if !stop() || err != nil {
		c.Close()
		return
	}
	select {
	case to.conns <- ready:
	case <-l.ctx.Done():
		ready.Close()
	}
}

func (l *listener) sort(c *clientconn.Conn) (ready net.Conn, to *side, err error) {
	if err := c.SetDeadline(time.Now().Add(headerMax)); err != nil {
		return nil, nil, err
	}
	if l.tls != nil {
		ready, to, err = l.shake(c)
	} else {
		ready, to, err = l.peek(c)
	}
	if err != nil {
		return nil, nil, err
	}
	return ready, to, c.SetDeadline(time.Time{})
}

// shake makes the TLS handshake.
func (l *listener) shake(c net.Conn) (net.Conn, *side, error) {
	to := l.http
	cfg := tlsconfig.PerConnection(l.tls, func(hello *tls.ClientHelloInfo, _ *tls.Config) {
		if slices.Contains(hello.SupportedProtos, "h2") && !slices.Contains(hello.SupportedProtos, "http/1.1") {
			to = l.grpc
		}
	})
	secure := tls.Server(c, cfg)
	if err := secure.HandshakeContext(l.ctx); err != nil {
		if l.ctx.Err() == nil {
			l.rejected(c, secure.ConnectionState(), err)
		}
		return nil, nil, err
	}
	return secure, to, nil
}

// peek reads the first bytes.
func (l *listener) peek(c *clientconn.Conn) (net.Conn, *side, error) {
	start, err := c.Peek(len(http2Start))
	if err != nil {
		return nil, nil, err
	}
	to := l.http
	if string(start) == http2Start {
		to = l.grpc
	}
	return c, to, nil
}

// side is the listener of one of the two servers.
type side struct {
	*listener
	conns chan net.Conn
}

// Accept waits for the next connection of this side.
func (s *side) Accept() (net.Conn, error) {
	select {
	case c := <-s.conns:
		return c, nil
	case <-s.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close ends both sides: no server is of use without the other.
func (s *side) Close() error {
	s.close()
	return nil
}

func (s *side) Addr() net.Addr { return s.raw.Addr() }
