package drain

import (
	"encoding/binary"
	"maps"
	"net"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/credentials"

	"sluice/server/conn/clientconn"
)

const (
	// headerTableBytes is HTTP/2's default, which grpc-go's server keeps.
	headerTableBytes = 4096
	// headerFieldBytesMax is grpc-go's limit on a request's headers.
	headerFieldBytesMax = 16 << 20
)

// GRPC tracks the calls of grpc-go's servers. A handler's return says nothing about its response, which grpc-go only
// queues and drops at Stop. So GRPC follows the frames of each connection: a call is in flight from its request's
// headers until its last frame is written. The zero value is ready, and safe for concurrent use.
type GRPC struct {
	mu    sync.Mutex
	conns map[*grpcConn]struct{}
}

// Credentials wraps those of a server, so that its connections are tracked.
func (g *GRPC) Credentials(inner credentials.TransportCredentials) credentials.TransportCredentials {
	return trackingCredentials{inner, g}
}

type trackingCredentials struct {
	credentials.TransportCredentials
	tracker *GRPC
}

func (t trackingCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := t.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	return t.tracker.track(conn), info, nil
}

func (g *GRPC) track(conn net.Conn) *grpcConn {
	c := &grpcConn{Conn: conn, tracker: g, calls: map[uint32]callKind{}, acceptedMax: streamIDMax}
	c.in.skip = len(http2.ClientPreface)
	c.headers = hpack.NewDecoder(headerTableBytes, c.requestHeader)
	c.headers.SetMaxStringLength(headerFieldBytesMax)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.conns == nil {
		g.conns = map[*grpcConn]struct{}{}
	}
	g.conns[c] = struct{}{}
	return c
}

// Any reports whether a connection is open.
func (g *GRPC) Any() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.conns) > 0
}

// Busy reports whether a call that is not open-ended is in flight or may still arrive, during a graceful stop that
// began at start. Calls may arrive until the client acknowledges GOAWAY, which can wait behind other data.
func (g *GRPC) Busy(start time.Time, sockets *Sockets) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for c := range g.conns {
		inFlight, accepting := c.state()
		if inFlight || accepting && (time.Since(start) < GoAwayWait || sockets.receiving(clientconn.Below(c.Conn))) {
			return true
		}
	}
	return false
}

// grpcConn is a connection above TLS.
type grpcConn struct {
	net.Conn
	tracker *GRPC

	mu          sync.Mutex // guards the fields below; taken by the reader, the writer and Busy
	in, out     frameScanner
	headers     *hpack.Decoder
	decodingID  uint32              // the stream whose headers are being decoded
	calls       map[uint32]callKind // by stream
	lastID      uint32              // of the client's streams
	acceptedMax uint32              // the last stream ID of the server's GOAWAY
}

func (c *grpcConn) state() (inFlight, accepting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, kind := range c.calls {
		inFlight = inFlight || kind == finite
	}
	return inFlight, c.acceptedMax == streamIDMax
}

func (c *grpcConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.in.scan(p[:n], c.received)
	return n, err
}

func (c *grpcConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.scan(p[:n], c.sent)
	return n, err
}

func (c *grpcConn) Close() error {
	c.tracker.mu.Lock()
	delete(c.tracker.conns, c)
	c.tracker.mu.Unlock()
	return c.Conn.Close()
}

// received ignores errors in decoding headers, because grpc-go meets them too and closes the connection.
func (c *grpcConn) received(h http2.FrameHeader, payload []byte) {
	switch h.Type {
	case http2.FrameRSTStream:
		delete(c.calls, h.StreamID)
		return
	case http2.FrameHeaders:
		if h.StreamID > c.lastID && h.StreamID <= c.acceptedMax {
			c.lastID, c.calls[h.StreamID] = h.StreamID, finite
		}
		payload = headerFragment(h, payload)
	case http2.FrameContinuation:
	default:
		return
	}
	c.decodingID = h.StreamID
	_, _ = c.headers.Write(payload)
	if h.Flags.Has(http2.FlagHeadersEndHeaders) {
		_ = c.headers.Close()
	}
}

func (c *grpcConn) requestHeader(f hpack.HeaderField) {
	if f.Name != ":path" {
		return
	}
	_, open := c.calls[c.decodingID]
	if open {
		c.calls[c.decodingID] = kindOf(f.Value)
	}
}

func (c *grpcConn) sent(h http2.FrameHeader, payload []byte) {
	switch {
	case h.Type == http2.FrameRSTStream, h.Type == http2.FrameHeaders && h.Flags.Has(http2.FlagHeadersEndStream):
		delete(c.calls, h.StreamID)
	case h.Type == http2.FrameHeaders && c.calls[h.StreamID] == waiting: // its wait is over
		c.calls[h.StreamID] = finite
	case h.Type == http2.FrameGoAway && len(payload) >= 4:
		c.acceptedMax = binary.BigEndian.Uint32(payload) & streamIDMax
		maps.DeleteFunc(c.calls, func(id uint32, _ callKind) bool { return id > c.acceptedMax })
	}
}
