package export

import (
	"maps"
	"slices"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"sluice/tracing"
)

const (
	// schemaURL is the version of the attribute names, the same as etcd 3.7's.
	schemaURL = "https://opentelemetry.io/schemas/1.40.0"
	// batchBytesMax closes a batch. With its last request, it still fits grpc-go's largest pooled buffer of 1 MiB, and
	// stays well below the 4 MiB that collectors accept by default.
	batchBytesMax = 960 << 10
)

// batch is the content of one export.
type batch struct {
	encoded      [tracing.Scopes][]byte
	spans, bytes int
	parts        int  // calls of Write
	requests     int  // the parts that belong to this member's own requests
	queued       bool // it is in the mailbox
}

// add encodes one part of a trace, and returns its size.
func (b *batch) add(e *encoder, spans []tracing.Span, own bool) (bytes int) {
	for i := range spans {
		to := &b.encoded[spans[i].Scope]
		bytes -= len(*to)
		*to = e.appendSpan(*to, &spans[i])
		bytes += len(*to)
	}
	b.spans += len(spans)
	b.bytes += bytes
	b.parts++
	if own {
		b.requests++
	}
	return bytes
}

func (b *batch) reset() {
	*b = batch{encoded: b.encoded}
	for i := range b.encoded {
		b.encoded[i] = b.encoded[i][:0]
	}
}

// envelope is what all exports have in common.
type envelope struct {
	resource *resourcepb.Resource
	scopes   [tracing.Scopes]*commonpb.InstrumentationScope
}

func newEnvelope(attributes map[string]string, version string) envelope {
	e := envelope{resource: &resourcepb.Resource{}, scopes: [...]*commonpb.InstrumentationScope{
		tracing.ScopeStages: {Name: "sluice", Version: version},
		tracing.ScopeCalls:  {Name: "sluice/server/rpc", Version: version},
		tracing.ScopeEtcd:   {Name: "go.etcd.io/etcd"},
	}}
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		value := &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: valid(attributes[key])}}
		e.resource.Attributes = append(e.resource.Attributes, &commonpb.KeyValue{Key: valid(key), Value: value})
	}
	return e
}

// wrap returns the message for a batch. It holds the encoded spans as unknown fields, which marshalling only copies.
func (e *envelope) wrap(b *batch) []*tracepb.ResourceSpans {
	r := &tracepb.ResourceSpans{Resource: e.resource, SchemaUrl: schemaURL}
	for i, spans := range b.encoded {
		if len(spans) > 0 {
			scope := &tracepb.ScopeSpans{Scope: e.scopes[i], SchemaUrl: schemaURL}
			scope.ProtoReflect().SetUnknown(spans)
			r.ScopeSpans = append(r.ScopeSpans, scope)
		}
	}
	return []*tracepb.ResourceSpans{r}
}
