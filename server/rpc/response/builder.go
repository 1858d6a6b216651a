package response

import (
	"slices"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/apply/mvcc"
	"sluice/stages/courtesy"
	"sluice/stages/wire"
)

// chunkBytesMax bounds a pooled chunk. It is large enough to make bookkeeping negligible, and small enough that a
// slow client releases memory as it reads.
const chunkBytesMax = 64 << 10

// Builder builds a Message. It is the mvcc.Sink of a read. Call either Finish or Discard.
type Builder struct {
	Message
	pool  mem.BufferPool
	grant *Grant        // nil for a small response
	pace  courtesy.Pace // yields to other requests; used only with a grant
	chunk *[]byte       // open chunk; nil before the first byte
	loan  *loan         // nil if nothing is borrowed
	open  *pieces       // replaces chunk while all of its content is borrowed
	hint  int           // expected total bytes; only used to size chunks
	extra int           // bytes not covered by the grant
	max   int           // at most BytesMax
	spare [32]byte      // scratch space that Reserve returns beyond max
}

// NewBuilder starts a response of about hint bytes in buffers from pool.
func NewBuilder(pool mem.BufferPool, hint int) *Builder {
	b := &Builder{pool: pool, hint: hint, max: BytesMax}
	b.bufs = b.arr[:0]
	return b
}

// UseGrant accounts the response to g, which the builder then owns. The builder must be empty.
func (b *Builder) UseGrant(g *Grant, p courtesy.Pace) { b.grant, b.pool, b.pace = g, g, p }

// BorrowFrom lets a response with a grant reference the records of v instead of copying them; see loan. It has no
// effect with grpc-go, which may call buffer methods that lazyChunk lacks.
func (b *Builder) BorrowFrom(v *mvcc.View) {
	if b.grant != nil && b.grant.caller.Native {
		b.loan = &loan{grant: b.grant, view: v}
	}
}

// Limit lowers the size from which the response is TooLarge. The builder must be empty.
func (b *Builder) Limit(n int64) { b.max = int(min(int64(b.max), n)) }

// TooLarge reports whether the response exceeds its limit. The excess is counted but not stored.
func (b *Builder) TooLarge() bool { return b.size > b.max }

// Append copies p to the end of the response.
func (b *Builder) Append(p []byte) {
	if b.size+len(p) > b.max {
		b.size += len(p)
		return
	}
	for len(p) > 0 {
		if b.room() == 0 {
			b.grow(len(p))
		}
		n := min(b.room(), len(p))
		*b.chunk = append(*b.chunk, p[:n]...)
		b.size += n
		p = p[n:]
	}
}

// Reserve appends n contiguous bytes for the caller to fill.
func (b *Builder) Reserve(n int) []byte {
	if b.size+n > b.max {
		b.size += n
		return b.spare[:n]
	}
	if b.chunk == nil || b.room() < n {
		b.grow(n)
	}
	at := len(*b.chunk)
	*b.chunk = (*b.chunk)[:at+n]
	b.size += n
	return (*b.chunk)[at : at+n : at+n]
}

// Borrow appends a field containing record, which must not change while the view is reachable.
func (b *Builder) Borrow(field protowire.Number, record []byte) {
	size := wire.SizeBytesField(field, len(record))
	next, head := piece{field: field, length: int32(len(record))}, size-len(record)
	copies := b.loan == nil || len(record) < borrowBytesMin || b.size+size > b.max
	if copies || b.chunk != nil { // fill the open chunk first: the budget assumes full chunks
		wire.AppendBytesHead(b.Reserve(head)[:0], field, len(record))
		n := len(record)
		if !copies {
			n = min(n, b.room())
		}
		b.Append(record[:n])
		record, next, head = record[n:], piece{}, 0
	}
	for len(record) > 0 {
		if b.open == nil || b.open.size+head >= chunkBytesMax {
			b.growBorrowed()
		}
		n := min(len(record), chunkBytesMax-b.open.size-head)
		next.bytes = record[:n]
		b.open.all = append(b.open.all, next)
		b.open.size += head + n
		b.size += head + n
		record, next, head = record[n:], piece{}, 0
	}
}

// borrowedPerYield is roughly how many chunks can be borrowed in the time it takes to copy one.
const borrowedPerYield = 8

// growBorrowed closes the open chunk and starts a borrowed one.
func (b *Builder) growBorrowed() {
	expected := 0
	if b.open != nil {
		expected = len(b.open.all) + 1
	}
	b.seal()
	if len(b.bufs)%borrowedPerYield == 0 {
		b.pace.GiveWay()
	}
	b.open = piecesPool.Get().(*pieces)
	b.open.all = slices.Grow(b.open.all, expected)
}

func (b *Builder) room() int {
	if b.chunk == nil {
		return 0
	}
	return cap(*b.chunk) - len(*b.chunk)
}

// grow closes the open chunk and starts one for n more bytes, large enough for any Reserve. Without a size hint,
// each chunk is as large as the response so far. An open borrowed chunk with room is copied and stays open.
func (b *Builder) grow(n int) {
	if b.open != nil && b.open.size+len(b.spare) <= chunkBytesMax {
		b.chunk, b.open = b.open.copy(b.pool), nil
		return
	}
	b.seal()
	if b.grant != nil {
		b.pace.GiveWay()
	}
	want := min(max(n, b.hint-b.size, b.size, bufferBytesMin), chunkBytesMax)
	b.chunk = b.pool.Get(want)
	*b.chunk = (*b.chunk)[:0]
}

func (b *Builder) seal() {
	if b.open != nil {
		b.bufs, b.open = append(b.bufs, b.loan.chunk(b.open)), nil
	}
	if b.chunk == nil {
		return
	}
	b.bufs = append(b.bufs, mem.NewBuffer(b.chunk, b.pool))
	b.chunk = nil
}

// AppendHeader appends the response header, which is field 1 of every response.
func (b *Builder) AppendHeader(h wire.Header) { h.AppendField(b.Reserve(h.FieldSize())[:0]) }

// AppendBody appends encoded fields and takes ownership of p. Large bodies are not copied.
func (b *Builder) AppendBody(p []byte) {
	if len(p) <= bufferBytesMin {
		b.Append(p)
		return
	}
	b.seal()
	b.size += len(p)
	if b.grant != nil {
		escaped := p // a new variable, so that p does not escape for small bodies
		b.bufs = append(b.bufs, mem.NewBuffer(&escaped, unpooled{b.grant}))
		return
	}
	b.bufs = append(b.bufs, mem.SliceBuffer(p))
}

// AppendShared appends p without copying it. p must never change. It is for responses without a grant.
func (b *Builder) AppendShared(p []byte) {
	b.seal()
	b.bufs = append(b.bufs, mem.SliceBuffer(p))
	b.size += len(p)
}

// Prepend inserts a few bytes before the finished body. They do not count against the budget.
func (b *Builder) Prepend(p []byte) {
	b.seal()
	b.Message.Prepend(p)
	b.extra += len(p)
}

// Finish completes the response.
func (b *Builder) Finish() *Message {
	b.seal()
	if b.grant != nil {
		b.grant.seal(b.size - b.extra)
	}
	if b.loan != nil {
		b.loan.begin(b.pace)
		b.loan = nil
	}
	return &b.Message
}

// Discard releases all chunks and the grant.
func (b *Builder) Discard() {
	b.seal()
	b.Free()
	if b.grant != nil {
		b.grant.Release()
	}
}
