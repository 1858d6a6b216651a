package wire

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/tracing"
)

// traceHead is the tag and the length in front of a trace context.
var traceHead = protowire.AppendVarint(
	protowire.AppendTag(nil, fieldTrace, protowire.BytesType), tracing.ContextBytes)

// traceBytes is what a trace context takes at the end of a request.
var traceBytes = len(traceHead) + tracing.ContextBytes

// TraceOf returns the trace context that stands at the end of an encoded request, nil if none does. It aliases data.
//
// Four bytes tell nearly every request without one. They may also stand in a value by chance or by malice, so what
// stands before them must be whole fields.
func TraceOf(data []byte) []byte {
	at := len(data) - traceBytes
	if at < 0 || !bytes.Equal(data[at:at+len(traceHead)], traceHead) {
		return nil
	}
	for b := data; len(b) > traceBytes; {
		_, rest, err := next(b)
		if err != nil || len(rest) < traceBytes {
			return nil
		}
		b = rest
	}
	return data[at+len(traceHead):]
}

// IDOf returns the ID of an encoded request, or 0 if it has none or is malformed. It does not allocate.
func IDOf(data []byte) (id uint64) {
	for len(data) > 0 {
		f, rest, err := next(data)
		if err != nil {
			return 0
		}
		if data = rest; f.num != fieldHeader || f.typ != protowire.BytesType {
			continue
		}
		for header := f.b; len(header) > 0; {
			if f, header, err = next(header); err != nil {
				return 0
			}
			if f.num == 1 && f.typ == protowire.VarintType {
				id = f.u
			}
		}
	}
	return id
}

// WritesKeys reports whether an encoded request is a put, a delete or a transaction, and nothing else.
func WritesKeys(data []byte) (writes bool) {
	for len(data) > 0 {
		f, rest, err := next(data)
		if err != nil {
			return false
		}
		switch data = rest; f.num {
		case fieldPut, fieldDeleteRange, fieldTxn:
			writes = f.typ == protowire.BytesType
		case fieldHeader, fieldTrace:
		default:
			return false
		}
	}
	return writes
}

// MadeBy says whether the member made the request id: it begins with the low 16 bits of the member's.
//
// Rule: contract/disk-and-peer.md 8.2.
func MadeBy(member, id uint64) bool { return id>>48 == member&(1<<16-1) }
