// Package jaeger builds, runs and queries Jaeger for tests.
package jaeger

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"

	"sluice/bench/process"
	"sluice/bench/programs"
	"sluice/internal/ports"
)

var build = sync.OnceValues(programs.Foreign{
	Env: "SLUICE_JAEGER", Name: "jaeger", Folder: "sluice-jaeger", Version: "2.12.0",
	Module: "jaeger", Package: "github.com/jaegertracing/jaeger/cmd/jaeger", LDFlags: "-s", Unoptimized: true,
}.Path)

// Program returns the program of Jaeger 2, building it from the module in tests/tools/jaeger into the
// user's cache folder the first time, which takes minutes. An environment variable SLUICE_JAEGER names a program to
// take instead.
func Program() (string, error) { return build() }

// Server is a running Jaeger that keeps traces in memory.
type Server struct {
	Collector string // host:port of OTLP over gRPC
	Query     string // URL of its API

	daemon *process.Daemon
}

// configTemplate is the all-in-one configuration of Jaeger 2 with only the listeners that tests need: OTLP over gRPC,
// and the query API over HTTP and gRPC.
const configTemplate = `
service:
  extensions: [jaeger_storage, jaeger_query]
  pipelines:
    traces: {receivers: [otlp], processors: [batch], exporters: [jaeger_storage_exporter]}
  telemetry: {metrics: {level: none}}
receivers:
  otlp: {protocols: {grpc: {endpoint: %q}}}
processors: {batch: {}}
exporters:
  jaeger_storage_exporter: {trace_storage: memory}
extensions:
  jaeger_storage: {backends: {memory: {memory: {max_traces: 100000}}}}
  jaeger_query: {storage: {traces: memory}, http: {endpoint: %q}, grpc: {endpoint: %q}}
`

// Start runs program on free ports of loopback, with further flags, and returns when it answers. The caller
// kills it.
func Start(ctx context.Context, program string, extra ...string) (*Server, error) {
	var addresses [3]string
	for i := range addresses {
		var err error
		if addresses[i], err = ports.Free(); err != nil {
			return nil, err
		}
	}
	j := &Server{Collector: addresses[0], Query: "http://" + addresses[1]}
	config := fmt.Sprintf(configTemplate, addresses[0], addresses[1], addresses[2])
	j.daemon = process.Command(program, append([]string{"--config=yaml:" + config}, extra...), "")
	j.daemon.Env = []string{"OTEL_TRACES_SAMPLER=always_off"} // or it exports its own spans to localhost:4317
	if err := j.daemon.Spawn(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		_, err := j.get(ctx, "/api/services")
		if err == nil {
			return j, nil
		}
		select {
		case <-j.daemon.Exited():
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
			continue
		}
		j.Kill()
		return nil, fmt.Errorf("%w: %s: %w\n%s", process.ErrNotReady, program, err, j.daemon.Log())
	}
}

// Kill ends it.
func (j *Server) Kill() { j.daemon.Kill() }

func (j *Server) get(ctx context.Context, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, j.Query+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return body, err
}

// Span is a span as Jaeger shows it. Parent is empty for a root.
type Span struct{ ID, Parent, Name, Service, Instance string }

// Details is a span with its timing and Jaeger's warnings about it, such as clock skew.
type Details struct {
	Span
	Trace    string
	Start    time.Time
	Took     time.Duration
	Warnings []string
}

// Details is like Trace, and includes timings and warnings.
func (j *Server) Details(ctx context.Context, id string) ([]Details, error) {
	return j.spans(ctx, "/api/traces/"+id)
}

// Search returns all spans of the traces in which a service has a span with the given name.
func (j *Server) Search(ctx context.Context, service, name string) ([]Details, error) {
	return j.spans(ctx, "/api/traces?"+url.Values{"service": {service}, "operation": {name}}.Encode())
}

func (j *Server) spans(ctx context.Context, path string) ([]Details, error) {
	body, err := j.get(ctx, path)
	if err != nil {
		return nil, err
	}
	var answer struct {
		Data []struct {
			Spans []struct {
				TraceID, SpanID, OperationName, ProcessID string
				StartTime, Duration                       int64 // microseconds
				Warnings                                  []string
				References                                []struct{ RefType, TraceID, SpanID string }
			}
			Processes map[string]struct {
				ServiceName string
				Tags        []struct {
					Key   string
					Value any
				}
			}
		}
	}
	if err := json.Unmarshal(body, &answer); err != nil {
		return nil, fmt.Errorf("decode Jaeger's response: %w", err)
	}
	var spans []Details
	for _, trace := range answer.Data {
		for _, s := range trace.Spans {
			p := trace.Processes[s.ProcessID]
			out := Span{ID: s.SpanID, Name: s.OperationName, Service: p.ServiceName}
			for _, r := range s.References {
				if r.RefType == "CHILD_OF" || out.Parent == "" && r.TraceID == s.TraceID {
					out.Parent = r.SpanID
				}
			}
			for _, tag := range p.Tags {
				if tag.Key == "service.instance.id" {
					out.Instance = fmt.Sprint(tag.Value)
				}
			}
			spans = append(spans, Details{
				Span: out, Trace: s.TraceID, Start: time.UnixMicro(s.StartTime),
				Took: time.Duration(s.Duration) * time.Microsecond, Warnings: s.Warnings,
			})
		}
	}
	return spans, nil
}
