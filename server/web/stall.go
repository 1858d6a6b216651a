package web

import (
	"bufio"
	"net"
	"net/http"
	"time"

	"sluice/server/conn/clientconn"
)

// A JSON response is outside the read budget, so a client that stops reading would retain it until it disconnects.

const (
	// responseStall is how long a client may take to read one piece of a response. It is shorter than the gRPC server's
	// timeout, which would close the one connection that all JSON requests share.
	responseStall      = 30 * time.Second
	responsePieceBytes = 64 << 10
)

type writeDeadliner interface{ SetWriteDeadline(time.Time) error }

// beforeStall runs write under a deadline. Errors in setting it are ignored: a closed connection fails in write.
func beforeStall(conn writeDeadliner, write func()) {
	_ = conn.SetWriteDeadline(time.Now().Add(responseStall))
	write()
	_ = conn.SetWriteDeadline(time.Time{})
}

// writePieces gives each piece of p its own deadline, so that a slow client can read a response of any size.
func writePieces(conn writeDeadliner, write func([]byte) (int, error), p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var written int
		beforeStall(conn, func() { written, err = write(p[n:min(len(p), n+responsePieceBytes)]) })
		n += written
	}
	return n, err
}

// stallWriter fails a write that the client does not read.
type stallWriter struct {
	http.ResponseWriter
	conn *clientconn.Conn // nil unless the response has the connection to itself
}

func newStallWriter(w http.ResponseWriter, r *http.Request) stallWriter {
	if r.ProtoMajor != 1 {
		return stallWriter{ResponseWriter: w}
	}
	return stallWriter{w, clientconn.FromContext(r.Context())}
}

// Write leaves the pieces to the connection if it can, because over HTTP/1.1 each write is a chunk. As from etcd, a
// message is then one chunk.
func (w stallWriter) Write(p []byte) (int, error) {
	if w.conn == nil {
		return writePieces(http.NewResponseController(w.ResponseWriter), w.ResponseWriter.Write, p)
	}
	w.conn.LimitStalls(responseStall)
	defer w.conn.LimitStalls(0)
	return w.ResponseWriter.Write(p)
}

// FlushError supports http.ResponseController.
func (w stallWriter) FlushError() (err error) {
	rc := http.NewResponseController(w.ResponseWriter)
	beforeStall(rc, func() { err = rc.Flush() })
	return err
}

// Hijack applies the same deadlines to a websocket.
func (w stallWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	return stallConn{conn}, buffers, nil
}

type stallConn struct{ net.Conn }

func (c stallConn) Write(p []byte) (int, error) { return writePieces(c.Conn, c.Conn.Write, p) }
