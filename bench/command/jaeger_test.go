//go:build long

package command_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"

	"sluice/bench/process"
)

// services is an OTLP collector that records the service names and trace IDs that it sees.
type services struct {
	collector.UnimplementedTraceServiceServer
	seen, traces sync.Map
}

func (s *services) Export(
	_ context.Context, req *collector.ExportTraceServiceRequest,
) (*collector.ExportTraceServiceResponse, error) {
	for _, spans := range req.ResourceSpans {
		for _, scope := range spans.ScopeSpans {
			for _, span := range scope.Spans {
				s.traces.Store(fmt.Sprintf("%x", span.TraceId), true)
			}
		}
		for _, a := range spans.Resource.Attributes {
			if a.Key == "service.name" {
				s.seen.Store(a.Value.GetStringValue(), true)
			}
		}
	}
	return &collector.ExportTraceServiceResponse{}, nil
}

func TestLocalTracesTheFirstPutUnderEachMembersName(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	server, got := grpc.NewServer(), new(services)
	collector.RegisterTraceServiceServer(server, got)
	go func() { _ = server.Serve(l) }() // until Stop
	defer server.Stop()

	port := fmt.Sprint(freePort(t))
	p, _ := startLocal(t, nil, "--port", port, "--jaeger", l.Addr().String())
	_, err = connect(t, &process.Daemon{Client: "http://127.0.0.1:" + port}).Put(t.Context(), "greeting", "hello")
	must(t, err)
	for _, name := range []string{"sluice-m1", "sluice-m2", "sluice-m3"} {
		p.await("a span of "+name, func() bool {
			_, ok := got.seen.Load(name)
			return ok
		})
	}
	must(t, p.cmd.Process.Signal(os.Interrupt))
	wantAll(t, p.finish(0), "sluice-m1, sluice-m2, sluice-m3")
}

func TestBenchmarkAndAdviceLinkToATraceThatTheCollectorHas(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	server, got := grpc.NewServer(), new(services)
	collector.RegisterTraceServiceServer(server, got)
	go func() { _ = server.Serve(l) }() // until Stop
	defer server.Stop()

	port, report := fmt.Sprint(freePort(t)), filepath.Join(t.TempDir(), "report.html")
	p, _ := startLocal(t, []string{"OTEL_RESOURCE_ATTRIBUTES=team=a"},
		"--port", port, "--members", "1", "--jaeger", l.Addr().String())
	link := regexp.MustCompile(`Slowest trace \(.* on m1\): (http://127\.0\.0\.1:16686/trace/([0-9a-f]{32}))`)
	follow := func(args ...string) (url string) {
		out := start(t, nil, args...).finish(0)
		found := link.FindStringSubmatch(out)
		if found == nil {
			t.Fatalf("sluice %s prints no link:\n%s", args[0], out)
		}
		p.await("the trace "+found[2], func() bool {
			_, ok := got.traces.Load(found[2])
			return ok
		})
		return found[1]
	}
	url := follow("bench", "--endpoints", "127.0.0.1:"+port, "--workload", "put", "--rate", "20", "--duration", "4s",
		"--report", report)
	page, err := os.ReadFile(report)
	must(t, err)
	wantAll(t, string(page), `<a href="`+url+`">`)
	follow("tune", "--advise", "--endpoint", "127.0.0.1:"+port)
	must(t, p.cmd.Process.Signal(os.Interrupt))
	p.finish(0)
}

func TestLocalSaysWhenTracesAreLost(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	server := grpc.NewServer() // without a service, it rejects every export
	go func() { _ = server.Serve(l) }()
	defer server.Stop()

	port := fmt.Sprint(freePort(t))
	p, _ := startLocal(t, nil, "--port", port, "--members", "1", "--jaeger", l.Addr().String())
	_, err = connect(t, &process.Daemon{Client: "http://127.0.0.1:" + port}).Put(t.Context(), "greeting", "hello")
	must(t, err)
	p.await("a warning", func() bool { return strings.Contains(p.stderr.String(), "traces did not reach Jaeger") })
	must(t, p.cmd.Process.Signal(os.Interrupt))
	p.finish(0)
}
