// Package response builds encoded gRPC responses in pooled buffers and bounds the memory that they use.
//
// A Builder produces a Message. A read that may exceed SmallBytesMax first acquires a Grant from the Budget. The
// grant is returned chunk by chunk as the transport sends the message, or all at once if the client disconnects or
// stalls.
package response

import (
	"math"

	"google.golang.org/grpc/mem"
)

// BytesMax is the largest message that gRPC sends.
const BytesMax = math.MaxInt32

// Message is an encoded response in pooled buffers, which the transport frees after writing them. The Message itself
// is not pooled, because grpc-go's writer keeps the slice after the handler returns.
type Message struct {
	bufs mem.BufferSlice
	size int
	arr  [2]mem.Buffer // initial storage of bufs, so that a small response takes one allocation
}

// Set makes buf the only content of the message, without allocating.
func (m *Message) Set(buf mem.Buffer) { m.bufs, m.size = append(m.arr[:0], buf), buf.Len() }

// Bytes returns a copy of the content.
func (m *Message) Bytes() []byte { return m.bufs.Materialize() }

// CopyTo copies the start of the content to p, and returns its length.
func (m *Message) CopyTo(p []byte) int { return m.bufs.CopyTo(p) }

// Take transfers ownership of the buffers to the caller.
func (m *Message) Take() mem.BufferSlice {
	bufs := m.bufs
	m.bufs = nil
	return bufs
}

// Prepend inserts p at the front without copying it.
func (m *Message) Prepend(p []byte) {
	m.bufs = append(mem.BufferSlice{mem.SliceBuffer(p)}, m.bufs...)
	m.size += len(p)
}

// Len returns the size in bytes, or 0 for a nil message.
func (m *Message) Len() int {
	if m == nil {
		return 0
	}
	return m.size
}

// Free releases a message that will not be sent.
func (m *Message) Free() { m.Take().Free() }
