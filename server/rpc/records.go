package rpc

import (
	"crypto/tls"
	"sync"
	"sync/atomic"
)

// recordBytesMax is what one record of TLS carries (RFC 8446 section 5.1).
const recordBytesMax = 16 << 10

// recordBuffers holds *[]byte: few connections are in a large write at one time.
var recordBuffers = sync.Pool{New: func() any { return new([]byte) }}

// records are those of one write to a TLS connection. crypto/tls makes a system call for each, which costs more than
// to encrypt it.
type records struct {
	// want is how many bytes are kept before they are written: set before the write, cleared within it. Records are
	// longer than what they carry, so the last one reaches it at the latest. The socket is thus written within
	// tls.Conn.Write, which Close knows how to interrupt.
	want atomic.Int64
	kept *[]byte // guarded by crypto/tls, which writes one record at a time; nil for none
}

// joinedTLS is a TLS connection over a clientConn whose large writes take one system call, or two where the last record
// is tiny. One goroutine writes at a time.
type joinedTLS struct {
	*tls.Conn
	records *records
}

// Write implements net.Conn.
func (c joinedTLS) Write(p []byte) (int, error) {
	if len(p) > recordBytesMax {
		c.records.want.Store(int64(len(p)))
	}
	return c.Conn.Write(p)
}

// Write keeps a record that more are about to follow.
func (c *clientConn) Write(p []byte) (int, error) {
	r := &c.records
	want := r.want.Load()
	if want == 0 {
		return c.Conn.Write(p)
	}
	if r.kept == nil {
		r.kept = recordBuffers.Get().(*[]byte)
		*r.kept = (*r.kept)[:0]
	}
	if *r.kept = append(*r.kept, p...); int64(len(*r.kept)) < want {
		return len(p), nil
	}
	_, err := c.Conn.Write(*r.kept)
	recordBuffers.Put(r.kept)
	r.kept = nil
	r.want.Store(0)
	if err != nil {
		return 0, err
	}
	return len(p), nil
}
