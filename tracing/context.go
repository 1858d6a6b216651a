package tracing

import (
	"context"
	"encoding/hex"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Context says which trace something belongs to, and which span it hangs under: W3C trace context, level 1.
type Context struct {
	Trace   [16]byte
	Span    [8]byte // the parent of what hangs here
	Sampled bool    // decided at the head: by the client, or by the ratio
	// From is the parent of Span itself, the client's: zero if it named none. It stays on this member.
	From [8]byte

	Shed Drop // the limit that kept the request from being sampled
}

// ContextBytes is the size of an encoded Context.
const ContextBytes = 1 + 16 + 8 + 1

// Valid says whether c names a trace.
func (c *Context) Valid() bool { return c.Trace != [16]byte{} && c.Span != [8]byte{} }

// TraceID is the trace's id as people read it: 32 hex digits.
func (c *Context) TraceID() string { return hex.EncodeToString(c.Trace[:]) }

// Append encodes c as OpenTelemetry's binary form does: version 0, trace id, span id, flags.
func (c *Context) Append(dst []byte) []byte {
	dst = append(dst, 0)
	dst = append(append(dst, c.Trace[:]...), c.Span[:]...)
	if c.Sampled {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// DecodeContext is the reverse of Append. It reports false for anything else than a valid context of version 0.
func DecodeContext(b []byte) (c Context, ok bool) {
	if len(b) != ContextBytes || b[0] != 0 {
		return Context{}, false
	}
	copy(c.Trace[:], b[1:17])
	copy(c.Span[:], b[17:25])
	c.Sampled = b[25]&1 != 0
	return c, c.Valid()
}

// ParseTraceparent parses a W3C traceparent header. It reports false if the header is invalid.
func ParseTraceparent(s string) (c Context, ok bool) {
	ctx := propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{"traceparent": s})
	parent := trace.SpanContextFromContext(ctx)
	return Context{Trace: parent.TraceID(), Span: parent.SpanID(), Sampled: parent.IsSampled()}, parent.IsValid()
}

// Drop is the reason why a request is not traced, or 0. The tracer has its values.
type Drop uint8
