package export

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/instrumentation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// SDKClient is an OTLP client that passes each export to a SpanExporter of the OpenTelemetry SDK.
type SDKClient struct{ Exporter sdktrace.SpanExporter }

// Start does nothing: the exporter belongs to the embedding program.
func (SDKClient) Start(context.Context) error { return nil }

// Stop does nothing, like Start.
func (SDKClient) Stop(context.Context) error { return nil }

// UploadTraces decodes an export of a Queue. Calls must not overlap.
func (c SDKClient) UploadTraces(ctx context.Context, export []*tracepb.ResourceSpans) error {
	var decoded tracepb.ResourceSpans
	data, err := proto.Marshal(export[0])
	if err := errors.Join(err, proto.Unmarshal(data, &decoded)); err != nil {
		return err
	}
	from := resource.NewWithAttributes(schemaURL, sdkAttributes(decoded.Resource.GetAttributes())...)
	var spans tracetest.SpanStubs // the SDK's only way to make a ReadOnlySpan that has already ended
	for _, group := range decoded.ScopeSpans {
		scope := instrumentation.Scope{Name: group.Scope.Name, Version: group.Scope.Version, SchemaURL: schemaURL}
		for _, span := range group.Spans {
			s := sdkSpan(span)
			s.Resource, s.InstrumentationScope = from, scope
			spans = append(spans, s)
		}
	}
	return c.Exporter.ExportSpans(ctx, spans.Snapshots())
}

func sdkSpan(from *tracepb.Span) tracetest.SpanStub {
	state, _ := trace.ParseTraceState(from.TraceState) // an invalid one is left out
	s := tracetest.SpanStub{
		Name: from.Name, SpanContext: sampledContext(from.TraceId, from.SpanId).WithTraceState(state),
		StartTime: time.Unix(0, int64(from.StartTimeUnixNano)), EndTime: time.Unix(0, int64(from.EndTimeUnixNano)),
		SpanKind: trace.SpanKind(from.Kind), Attributes: sdkAttributes(from.Attributes),
	}
	if from.ParentSpanId != nil {
		s.Parent = sampledContext(from.TraceId, from.ParentSpanId).WithRemote(from.Flags&flagsRemoteParent != 0)
	}
	for _, e := range from.Events {
		s.Events = append(s.Events, sdktrace.Event{Name: e.Name, Time: time.Unix(0, int64(e.TimeUnixNano))})
	}
	for _, link := range from.Links {
		s.Links = append(s.Links, sdktrace.Link{SpanContext: sampledContext(link.TraceId, link.SpanId)})
	}
	if from.Status != nil {
		s.Status = sdktrace.Status{Code: codes.Error, Description: from.Status.Message}
	}
	return s
}

func sdkAttributes(pairs []*commonpb.KeyValue) (list []attribute.KeyValue) {
	for _, p := range pairs {
		switch v := p.Value.Value.(type) {
		case *commonpb.AnyValue_StringValue:
			list = append(list, attribute.String(p.Key, v.StringValue))
		case *commonpb.AnyValue_BoolValue:
			list = append(list, attribute.Bool(p.Key, v.BoolValue))
		case *commonpb.AnyValue_IntValue:
			list = append(list, attribute.Int64(p.Key, v.IntValue))
		}
	}
	return list
}

func sampledContext(id, span []byte) trace.SpanContext {
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID(id), SpanID: trace.SpanID(span), TraceFlags: trace.FlagsSampled,
	})
}
