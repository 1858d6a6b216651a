package transport

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"sluice/server/conn/clientconn"
	"sluice/server/conn/tlsconfig"
)

// earlyTimeout bounds each phase of a connection that ServeEarly handles.
const earlyTimeout = 5 * time.Second

// accept gives each further connection to handle, on a goroutine of its own because its first bytes may be slow to
// arrive. The returned function waits until the listener is closed or fails.
func (e *Endpoint) accept(handle func(net.Conn)) (wait func() error) {
	if e.handle.Swap(&handle) == nil {
		e.accepting.Go(func() error {
			return AcceptAll(e.listener, func(c net.Conn) { go (*e.handle.Load())(c) })
		})
	}
	return e.accepting.Wait
}

// ServeEarly responds to one HTTP/1.1 request per connection until a Server takes over. A gRPC client fails to connect,
// so it keeps using its other endpoints.
func (e *Endpoint) ServeEarly(handler http.Handler) {
	queue := newConnQueue(e.Addr())
	server := &http.Server{
		Handler: handler, ReadTimeout: earlyTimeout, WriteTimeout: earlyTimeout, ErrorLog: log.New(io.Discard, "", 0),
	}
	server.SetKeepAlivesEnabled(false)
	var http1 *tls.Config
	if e.tls != nil {
		http1 = tlsconfig.PerConnection(e.tls, func(_ *tls.ClientHelloInfo, c *tls.Config) { c.NextProtos = nil })
	}
	wait := e.accept(func(raw net.Conn) {
		c := &clientconn.Conn{Conn: raw}
		_ = c.SetDeadline(time.Now().Add(earlyTimeout)) // on a broken connection, the read fails too
		grpc, err := c.SpeaksHTTP2()
		first, _ := c.Peek(1)
		switch {
		case err == nil && first[0] == tlsRecord && e.secure.http:
			queue.push(tls.Server(c, http1))
		case err == nil && !grpc && e.plain.http:
			queue.push(c)
		default:
			_ = c.Close()
		}
	})
	go func() { _ = server.Serve(queue) }() // the queue fails only by being closed
	go func() {
		_ = wait() // the Server reports a failure
		_ = server.Close()
	}()
}
