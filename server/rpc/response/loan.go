package response

import (
	"sync"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/apply/mvcc"
	"sluice/stages/courtesy"
	"sluice/stages/wire"
)

const (
	// borrowBytesMin is the smallest record worth borrowing: four times the size of a piece.
	borrowBytesMin = 128
	// loanTimeout is the time after which a response copies its unsent records and unpins the store's memory.
	loanTimeout = time.Second
)

// loan tracks the records that a large response references and has not yet copied.
//
// Copying a whole response before sending it doubles the memory of its values and moves every byte through main
// memory. Instead, the response records where the values are in the store. Each chunk is filled when the connection
// needs it, in a buffer that is still in the CPU cache from the previous write.
//
// Until then the store cannot reuse the memory that it had at the time of the read, although no backend transaction
// is held. A slow client must not control how long that lasts, so the rest is copied after loanTimeout. The grant
// covers that copy from the start.
type loan struct {
	grant *Grant // fixed

	mu      sync.Mutex // guards the fields below and the chunks; taken by the handler, writer and timer
	view    *mvcc.View // kept reachable while pending > 0
	chunks  []*lazyChunk
	pending int // chunks that are neither filled nor dropped
	timer   *time.Timer
}

// piece is a borrowed record, or the part of it that falls into one chunk.
type piece struct {
	bytes  []byte
	field  protowire.Number // number in the preceding field header; 0 for no header
	length int32            // length in that header
}

// pieces is the content of one borrowed chunk.
type pieces struct {
	all  []piece
	size int // including field headers
}

var piecesPool = sync.Pool{New: func() any { return new(pieces) }}

// copy encodes the pieces into a chunk from pool and recycles p.
func (p *pieces) copy(pool mem.BufferPool) *[]byte {
	chunk := pool.Get(chunkBytesMax)
	b := (*chunk)[:0]
	for _, x := range p.all {
		if x.field != 0 {
			b = wire.AppendBytesHead(b, x.field, int(x.length))
		}
		b = append(b, x.bytes...)
	}
	*chunk = b
	p.recycle()
	return chunk
}

func (p *pieces) recycle() {
	clear(p.all)
	p.all, p.size = p.all[:0], 0
	piecesPool.Put(p)
}

// chunk wraps p in a lazy chunk. It must not be called after begin.
func (l *loan) chunk(p *pieces) *lazyChunk {
	c := &lazyChunk{loan: l, size: p.size, pieces: p}
	l.chunks = append(l.chunks, c)
	l.pending++
	return c
}

// begin starts the timeout once the response is complete.
func (l *loan) begin(pace courtesy.Pace) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending == 0 {
		return
	}
	l.timer = time.AfterFunc(loanTimeout, func() {
		for _, c := range l.chunks {
			c.filled()
			pace.GiveWay()
		}
	})
}

// resolve records that c no longer references the view. The caller holds mu.
func (l *loan) resolve(c *lazyChunk) {
	c.pieces = nil
	l.pending--
	if l.pending > 0 {
		return
	}
	l.view = nil
	if l.timer != nil {
		l.timer.Stop()
	}
}

// lazyChunk is filled on first access. It implements only the mem.Buffer methods that package h2 calls.
type lazyChunk struct {
	loan *loan // fixed
	size int   // fixed

	pieces     *pieces // until it is filled or dropped
	mem.Buffer         // once it is filled
}

// filled returns the chunk's buffer, or nil if the chunk was freed before its first access.
func (c *lazyChunk) filled() mem.Buffer {
	l := c.loan
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.pieces != nil {
		c.Buffer = mem.NewBuffer(c.pieces.copy(l.grant), l.grant)
		l.resolve(c)
	}
	return c.Buffer
}

func (c *lazyChunk) Len() int             { return c.size }
func (c *lazyChunk) ReadOnlyData() []byte { return c.filled().ReadOnlyData() }
func (c *lazyChunk) Ref()                 { c.filled().Ref() }

func (c *lazyChunk) Free() {
	l := c.loan
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.pieces == nil {
		c.Buffer.Free()
		return
	}
	c.pieces.recycle()
	l.resolve(c)
	l.grant.refund(int64(c.size))
}
