package main

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"

	otlp "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"

	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// collector is an OTLP server that keeps the names of each trace's spans.
type collector struct {
	otlp.UnimplementedTraceServiceServer
	mu     sync.Mutex
	traces map[string][]string
}

func (c *collector) Export(_ context.Context, r *otlp.ExportTraceServiceRequest) (*otlp.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range r.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			for _, span := range scope.GetSpans() {
				id := string(span.GetTraceId())
				c.traces[id] = append(c.traces[id], span.GetName())
			}
		}
	}
	return &otlp.ExportTraceServiceResponse{}, nil
}

// find returns an error unless one trace has all these spans.
func (c *collector) find(names ...string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var spans []string
	for _, spans = range c.traces {
		if !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(spans, name) }) {
			return nil
		}
	}
	return fmt.Errorf("none of %d traces has %q; one has %q", len(c.traces), names, spans)
}

func TestCollectorReceivesAPutWithItsStages(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	received, server := &collector{traces: map[string][]string{}}, grpc.NewServer()
	otlp.RegisterTraceServiceServer(server, received)
	go func() { _ = server.Serve(listener) }() // it ends with Stop
	t.Cleanup(server.Stop)

	client := testkit.Connect(t, start(t, 1, "--enable-distributed-tracing",
		"--distributed-tracing-address="+listener.Addr().String(), "--distributed-tracing-sampling-rate=1000000"))
	wait.Until(t, func(ctx context.Context) error {
		if _, err := client.Put(ctx, "k", "v"); err != nil {
			return err
		}
		return received.find("etcdserverpb.KV/Put", "propose", "replicate", "persist", "fsync", "apply")
	})
}
