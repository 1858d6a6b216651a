package export

import (
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf8"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/tracing"
)

// Numbers of the fields of opentelemetry/proto/trace/v1/trace.proto and common/v1/common.proto.
const (
	scopeSpansSpans                                           = 2
	spanTrace, spanID, spanParent, spanName, spanKind         = 1, 2, 4, 5, 6
	spanStart, spanEnd, spanAttributes, spanEvents, spanLinks = 7, 8, 9, 11, 13
	spanState, spanStatus, spanFlags                          = 3, 15, 16
	eventAt, eventName                                        = 1, 2
	linkTrace, linkSpan, linkFlags                            = 1, 2, 6
	statusMessage, statusCode                                 = 2, 3
	pairKey, pairValue                                        = 1, 2
	valueString, valueBool, valueInt                          = 1, 2, 3
)

const (
	// flagSampled alone leaves open whether the parent is remote.
	flagSampled       = 1
	flagsRemoteParent = 0x300
	// textBytesMax bounds a text in a span, such as a user name. The tracer's callers shorten keys further.
	textBytesMax = 4096
)

// encoder remembers the encoded attributes of recent spans. The requests of one batch have the same ones in each stage.
type encoder [64]struct {
	attrs   []tracing.Attr
	encoded []byte
}

// appendSpan encodes a span as a field of ScopeSpans. Building the generated messages costs several times as much.
func (e *encoder) appendSpan(b []byte, s *tracing.Span) []byte {
	b, span := beginMessage(b, scopeSpansSpans)
	b = appendID(b, spanTrace, s.Trace[:])
	b = appendID(b, spanID, s.ID[:])
	if s.Parent != [8]byte{} {
		b = appendID(b, spanParent, s.Parent[:])
	}
	if s.State != "" {
		b = appendText(b, spanState, valid(s.State))
	}
	b = appendText(b, spanName, s.Name)
	kind, flags := tracepb.Span_SPAN_KIND_INTERNAL, uint32(flagSampled)
	if s.Scope == tracing.ScopeCalls {
		kind = tracepb.Span_SPAN_KIND_SERVER
		if s.Parent != [8]byte{} {
			flags |= flagsRemoteParent
		}
	}
	b = appendNumber(b, spanKind, int64(kind))
	b = appendTime(b, spanStart, s.Start)
	b = appendTime(b, spanEnd, max(s.End, s.Start+1)) // Jaeger reports an empty span as having a negative duration
	b = e.appendAttributes(b, s)
	var start int
	for _, event := range s.Events {
		b, start = beginMessage(b, spanEvents)
		b = appendTime(b, eventAt, event.At)
		b = endMessage(appendText(b, eventName, event.Name), start)
	}
	if s.Link != nil {
		b, start = beginMessage(b, spanLinks)
		b = appendID(b, linkTrace, s.Link.Trace[:])
		b = appendID(b, linkSpan, s.Link.Span[:])
		b = endMessage(appendFlags(b, linkFlags, flagSampled), start)
	}
	if s.Failed != "" {
		b, start = beginMessage(b, spanStatus)
		b = appendText(b, statusMessage, valid(s.Failed))
		b = endMessage(appendNumber(b, statusCode, int64(tracepb.Status_STATUS_CODE_ERROR)), start)
	}
	return endMessage(appendFlags(b, spanFlags, flags), span)
}

func (e *encoder) appendAttributes(b []byte, s *tracing.Span) []byte {
	shared := s.Scope == tracing.ScopeStages && len(s.Attrs) > 3 // shorter lists are those of a single request
	cached := &e[uint64(s.End)*0x9e3779b97f4a7c15>>58]           // Fibonacci hashing
	if shared && slices.Equal(cached.attrs, s.Attrs) {
		return append(b, cached.encoded...)
	}
	start := len(b)
	for i := range s.Attrs {
		b = appendAttribute(b, &s.Attrs[i])
	}
	if shared {
		cached.attrs, cached.encoded = append(cached.attrs[:0], s.Attrs...), append(cached.encoded[:0], b[start:]...)
	}
	return b
}

func appendAttribute(b []byte, a *tracing.Attr) []byte {
	b, pair := beginMessage(b, spanAttributes)
	b = appendText(b, pairKey, a.Key)
	b, value := beginMessage(b, pairValue)
	switch {
	case a.Text != "" || a.Form == tracing.Words:
		b = appendText(b, valueString, valid(a.Text))
	case a.Form == tracing.Truth:
		b = appendNumber(b, valueBool, a.Number)
	default:
		b = appendNumber(b, valueInt, a.Number)
	}
	return endMessage(endMessage(b, value), pair)
}

// valid returns s as UTF-8, shortened if it is long. Keys, users and errors may hold any bytes, and a collector would
// reject the whole export for one of them.
func valid(s string) string {
	if len(s) > textBytesMax {
		s = s[:textBytesMax] + "..."
	}
	if utf8.ValidString(s) {
		return s
	}
	return strings.ToValidUTF8(s, "\ufffd")
}

// tag returns the key of a field whose number is below 16.
func tag(field byte, kind protowire.Type) byte { return field<<3 | byte(kind) }

// beginMessage starts a nested message, and returns the offset of its content. It reserves one byte for the length.
func beginMessage(b []byte, field byte) (_ []byte, start int) {
	b = append(b, tag(field, protowire.BytesType), 0)
	return b, len(b)
}

// endMessage fills in the length of a nested message.
func endMessage(b []byte, start int) []byte {
	if len(b)-start >= 0x80 {
		return endLongMessage(b, start)
	}
	b[start-1] = byte(len(b) - start)
	return b
}

// endLongMessage moves the content to make room for a length of several bytes.
func endLongMessage(b []byte, start int) []byte {
	size := uint64(len(b) - start)
	extra := protowire.SizeVarint(size) - 1
	b = slices.Grow(b, extra)[:len(b)+extra]
	copy(b[start+extra:], b[start:])
	binary.PutUvarint(b[start-1:], size)
	return b
}

func appendID(b []byte, field byte, id []byte) []byte {
	return append(append(b, tag(field, protowire.BytesType), byte(len(id))), id...)
}

func appendText(b []byte, field byte, text string) []byte {
	return append(binary.AppendUvarint(append(b, tag(field, protowire.BytesType)), uint64(len(text))), text...)
}

func appendNumber(b []byte, field byte, n int64) []byte {
	return binary.AppendUvarint(append(b, tag(field, protowire.VarintType)), uint64(n))
}

func appendTime(b []byte, field byte, nanos int64) []byte {
	return binary.LittleEndian.AppendUint64(append(b, tag(field, protowire.Fixed64Type)), uint64(nanos))
}

func appendFlags(b []byte, field protowire.Number, flags uint32) []byte {
	return protowire.AppendFixed32(protowire.AppendTag(b, field, protowire.Fixed32Type), flags)
}
