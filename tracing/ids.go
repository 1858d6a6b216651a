package tracing

import (
	"encoding/binary"
	"math/rand/v2"
)

// Ids of traces and of the spans of requests are random. All other spans have ids that follow from what they are
// about: a member can name the parent of its spans although another one has made that.

// NewTrace returns a new trace with the span of the request that begins it. low are the last eight bytes of its id.
func NewTrace(low uint64) Context {
	c := Context{Span: NewSpan()}
	binary.BigEndian.PutUint64(c.Trace[:8], rand.Uint64()|1)
	binary.BigEndian.PutUint64(c.Trace[8:], low)
	return c
}

func NewSpan() (span [8]byte) {
	binary.BigEndian.PutUint64(span[:], rand.Uint64()|1<<63) // never zero
	return span
}

// ForPeers returns the context that a sampled request's log entry carries. The other members put their spans below it.
func (c Context) ForPeers() Context { return c.Child(0, SpanReplication, 0) }

// Child returns the context of the n-th span with this name that a member makes below c.
func (c Context) Child(member uint64, name string, n int) Context {
	c.Span = c.Digest(member).Span(name, n)
	return c
}

// Digest hashes what the IDs of a member's spans below c have in common.
func (c *Context) Digest(member uint64) (h Digest) {
	h.bytes(c.Trace[:])
	h.bytes(c.Span[:])
	h.Word(member)
	return h
}

// Span returns the ID of the n-th span with this name.
func (h Digest) Span(name string, n int) [8]byte {
	for i := range len(name) {
		h.step(name[i])
	}
	h.step(byte(n))
	return h.sum()
}

// Digest is a hash of 64 bits: each byte is mixed in by a multiplication, and a finish spreads it over all of them. It
// is known to no standard; all members compute it alike.
type Digest uint64

func (h *Digest) step(b byte) {
	const offset, prime = 14695981039346656037, 1099511628211
	*h = Digest((uint64(*h) ^ offset ^ uint64(b)) * prime)
}

func (h *Digest) bytes(list []byte) {
	for _, b := range list {
		h.step(b)
	}
}

// Word mixes in a number.
func (h *Digest) Word(n uint64) {
	for i := range 8 {
		h.step(byte(n >> (8 * i)))
	}
}

func (h *Digest) sum() (id [8]byte) {
	x := uint64(*h)
	x = (x ^ x>>33) * 0xff51afd7ed558ccd
	x = (x ^ x>>33) * 0xc4ceb9fe1a85ec53
	binary.BigEndian.PutUint64(id[:], (x^x>>33)|1<<63) // zero is no id
	return id
}
