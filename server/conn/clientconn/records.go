package clientconn

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
)

// recordBytesMax is the largest payload of a TLS record (RFC 8446 section 5.1).
const recordBytesMax = 16 << 10

// recordBuffers pools *[]byte, because few connections are in a large write at the same time.
var recordBuffers = sync.Pool{New: func() any { return new([]byte) }}

// records buffers the records of one TLS write. crypto/tls makes a system call per record, which costs more than
// encrypting it.
type records struct {
	// want is the number of bytes to buffer before flushing. It is set before the write and cleared during it.
	// Records are longer than their payload, so the last record reaches it at the latest. The socket is therefore
	// written inside tls.Conn.Write, which Close can interrupt.
	want    atomic.Int64
	pending *[]byte // guarded by crypto/tls, which writes one record at a time; nil for none
}

// coalescingConn tells the underlying Conn the size of each large write.
type coalescingConn struct {
	*tls.Conn
	records *records
}

// Write implements net.Conn.
func (c coalescingConn) Write(p []byte) (int, error) {
	if len(p) > recordBytesMax {
		c.records.want.Store(int64(len(p)))
	}
	return c.Conn.Write(p)
}

// Write buffers a TLS record if more records of the same write will follow.
func (c *Conn) Write(p []byte) (int, error) {
	r := &c.records
	want := r.want.Load()
	if want == 0 {
		return c.write(p)
	}
	if r.pending == nil {
		r.pending = recordBuffers.Get().(*[]byte)
		*r.pending = (*r.pending)[:0]
	}
	*r.pending = append(*r.pending, p...)
	if int64(len(*r.pending)) < want {
		return len(p), nil
	}
	_, err := c.write(*r.pending)
	recordBuffers.Put(r.pending)
	r.pending = nil
	r.want.Store(0)
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// CoalesceWrites wraps secure, which must run over c, so that a large write takes one system call, or two if its
// last record is tiny. Only one goroutine may write at a time.
func (c *Conn) CoalesceWrites(secure *tls.Conn) net.Conn { return coalescingConn{secure, &c.records} }
