package rpc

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
	// borrowBytesMin is the smallest record that is borrowed: a piece is a quarter of it.
	borrowBytesMin = 128
	// loanTerm is after how long an answer copies what it has not sent, and so lets go of the store's memory.
	loanTerm = time.Second
)

// loan is the records that a large answer has not copied yet.
//
// An answer that is copied as a whole before it is sent takes as much memory again as its values, and each byte goes
// to main memory and back on its way to the socket. So an answer only notes where the values lie in the store, and a
// chunk is filled when the connection asks for it, in a buffer that the last write has left in the processor's cache.
//
// Meanwhile the store cannot use again what it had at the time of the read, however much is overwritten; no
// transaction of the backend is held. A slow client must not decide for how long: after loanTerm the rest is copied,
// which the answer's share of the read budget has paid for from the start.
type loan struct {
	grant *grant // fixed

	mu     sync.Mutex // guards below and the chunks: for the handler, the connection's writer and term
	lender *mvcc.View // only to be reachable, while owed is not 0
	chunks []*lateChunk
	owed   int // chunks that are neither filled nor dropped
	term   *time.Timer
}

// piece is borrowed bytes: a record, or its part in one chunk.
type piece struct {
	bytes []byte
	field protowire.Number // of the head that goes in front; 0 for none
	whole int32            // the length in that head
}

// pieces are what one chunk is made of.
type pieces struct {
	all  []piece
	size int // with their heads
}

var piecesPool = sync.Pool{New: func() any { return new(pieces) }}

// copy returns the bytes in a chunk of pool, and is the end of p.
func (p *pieces) copy(pool mem.BufferPool) *[]byte {
	chunk := pool.Get(chunkBytesMax)
	b := (*chunk)[:0]
	for _, x := range p.all {
		if x.field != 0 {
			b = wire.AppendBytesHead(b, x.field, int(x.whole))
		}
		b = append(b, x.bytes...)
	}
	*chunk = b
	p.drop()
	return chunk
}

func (p *pieces) drop() {
	clear(p.all)
	p.all, p.size = p.all[:0], 0
	piecesPool.Put(p)
}

// chunk makes a chunk of p. Only before begin.
func (l *loan) chunk(p *pieces) *lateChunk {
	c := &lateChunk{loan: l, size: p.size, pieces: p}
	l.chunks = append(l.chunks, c)
	l.owed++
	return c
}

// begin starts the term: the answer is complete.
func (l *loan) begin(pace courtesy.Pace) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.owed == 0 {
		return
	}
	l.term = time.AfterFunc(loanTerm, func() {
		for _, c := range l.chunks {
			c.filled()
			pace.GiveWay()
		}
	})
}

// repaid notes that a chunk needs the lender no more. mu is held.
func (l *loan) repaid(c *lateChunk) {
	c.pieces = nil
	if l.owed--; l.owed > 0 {
		return
	}
	l.lender = nil
	if l.term != nil {
		l.term.Stop()
	}
}

// lateChunk is a chunk that is filled when it is first looked at. It has what package h2 asks of a buffer.
type lateChunk struct {
	loan *loan // fixed
	size int   // fixed

	pieces     *pieces // until it is filled or dropped
	mem.Buffer         // once it is filled
}

// filled returns the chunk's bytes, nil if it was dropped unseen.
func (c *lateChunk) filled() mem.Buffer {
	l := c.loan
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.pieces != nil {
		c.Buffer = mem.NewBuffer(c.pieces.copy(l.grant), l.grant)
		l.repaid(c)
	}
	return c.Buffer
}

func (c *lateChunk) Len() int             { return c.size }
func (c *lateChunk) ReadOnlyData() []byte { return c.filled().ReadOnlyData() }
func (c *lateChunk) Ref()                 { c.filled().Ref() }

func (c *lateChunk) Free() {
	l := c.loan
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.pieces == nil {
		c.Buffer.Free()
		return
	}
	c.pieces.drop()
	l.repaid(c)
	l.grant.giveBack(int64(c.size))
}
