package diagnoses

import (
	"bytes"
	"context"
	"net"
	"sync"

	otlp "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/grpc"

	"sluice/tests/testkit/traces"
)

// collector keeps the spans that it receives.
type collector struct {
	otlp.UnimplementedTraceServiceServer
	server  *grpc.Server
	address string

	mu      sync.Mutex // guards exports
	exports []*otlp.ExportTraceServiceRequest
}

func startCollector() (*collector, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	c := &collector{server: grpc.NewServer(), address: listener.Addr().String()}
	otlp.RegisterTraceServiceServer(c.server, c)
	go func() { _ = c.server.Serve(listener) }() // until Stop
	return c, nil
}

// Export implements OTLP.
func (c *collector) Export(
	_ context.Context, r *otlp.ExportTraceServiceRequest,
) (*otlp.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.exports = append(c.exports, r)
	return &otlp.ExportTraceServiceResponse{}, nil
}

// traces returns all traces so far, by ID.
func (c *collector) traces() map[string]traces.Trace {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[string]traces.Trace{}
	for _, export := range c.exports {
		for _, resource := range export.ResourceSpans {
			member := attributes(resource.Resource.Attributes)["service.name"]
			for _, scope := range resource.ScopeSpans {
				for _, s := range scope.Spans {
					all[string(s.TraceId)] = append(all[string(s.TraceId)], traces.Span{
						ID: string(s.SpanId), Parent: string(s.ParentSpanId), Name: s.Name, Member: member,
						Start: int64(s.StartTimeUnixNano), End: int64(s.EndTimeUnixNano), Attributes: attributes(s.Attributes),
						Follows: len(s.Links) > 0 && bytes.Equal(s.Links[0].SpanId, s.ParentSpanId),
					})
				}
			}
		}
	}
	return all
}

func attributes(list []*commonpb.KeyValue) map[string]string {
	texts := map[string]string{}
	for _, a := range list {
		texts[a.Key] = a.Value.GetStringValue()
	}
	return texts
}
