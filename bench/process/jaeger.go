package process

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"sync"
	"time"

	"sluice/internal/ports"
)

var jaeger = sync.OnceValues(foreign{
	env: "SLUICE_JAEGER", name: "jaeger", folder: "sluice-jaeger", version: "2.12.0",
	module: "jaeger", pkg: "github.com/jaegertracing/jaeger/cmd/jaeger", ldflags: "-s", unoptimized: true,
}.build)

// JaegerProgram returns the program of Jaeger 2, building it from the module in tests/tools/jaeger into the
// user's cache folder the first time, which takes minutes. An environment variable SLUICE_JAEGER names a program to
// take instead.
func JaegerProgram() (string, error) { return jaeger() }

// Jaeger is a running Jaeger that keeps traces in memory.
type Jaeger struct {
	Collector string // host:port of OTLP over gRPC
	Query     string // URL of its API

	cmd    *exec.Cmd
	log    logBuffer
	exited chan struct{}
}

// jaegerConfig is the all-in-one configuration of Jaeger 2 with only the listeners that tests need: OTLP over gRPC, and
// the query API over HTTP and gRPC.
const jaegerConfig = `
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

// StartJaeger runs program on free ports of loopback, with further flags, and returns when it answers. The caller
// kills it.
func StartJaeger(ctx context.Context, program string, extra ...string) (*Jaeger, error) {
	var addresses [3]string
	for i := range addresses {
		var err error
		if addresses[i], err = ports.Free(); err != nil {
			return nil, err
		}
	}
	j := &Jaeger{Collector: addresses[0], Query: "http://" + addresses[1], exited: make(chan struct{})}
	config := fmt.Sprintf(jaegerConfig, addresses[0], addresses[1], addresses[2])
	j.cmd = exec.Command(program, append([]string{"--config=yaml:" + config}, extra...)...)
	j.cmd.Env = append(os.Environ(), "OTEL_TRACES_SAMPLER=always_off") // or it exports its own spans to localhost:4317
	j.cmd.Stdout, j.cmd.Stderr = &j.log, &j.log
	j.cmd.SysProcAttr = mortal()
	if err := j.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", program, err)
	}
	go func() {
		_ = j.cmd.Wait()
		close(j.exited)
	}()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		_, err := j.get(ctx, "/api/services")
		if err == nil {
			return j, nil
		}
		select {
		case <-j.exited:
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
			continue
		}
		j.Kill()
		return nil, fmt.Errorf("%w: %s: %w\n%s", ErrNotReady, program, err, j.log.tail())
	}
}

// Kill ends it.
func (j *Jaeger) Kill() {
	_ = j.cmd.Process.Kill() // it may have ended
	<-j.exited
}

func (j *Jaeger) get(ctx context.Context, path string) ([]byte, error) {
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

// JaegerSpan is a span as Jaeger shows it. Parent is empty for a root.
type JaegerSpan struct{ ID, Parent, Name, Service, Instance string }

// JaegerDetails is a span with its timing and Jaeger's warnings about it, such as clock skew.
type JaegerDetails struct {
	JaegerSpan
	Trace    string
	Start    time.Time
	Took     time.Duration
	Warnings []string
}

// Details is like Trace, and includes timings and warnings.
func (j *Jaeger) Details(ctx context.Context, id string) ([]JaegerDetails, error) {
	return j.spans(ctx, "/api/traces/"+id)
}

// Search returns all spans of the traces in which a service has a span with the given name.
func (j *Jaeger) Search(ctx context.Context, service, name string) ([]JaegerDetails, error) {
	return j.spans(ctx, "/api/traces?"+url.Values{"service": {service}, "operation": {name}}.Encode())
}

func (j *Jaeger) spans(ctx context.Context, path string) ([]JaegerDetails, error) {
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
	var spans []JaegerDetails
	for _, trace := range answer.Data {
		for _, s := range trace.Spans {
			p := trace.Processes[s.ProcessID]
			out := JaegerSpan{ID: s.SpanID, Name: s.OperationName, Service: p.ServiceName}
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
			spans = append(spans, JaegerDetails{
				JaegerSpan: out, Trace: s.TraceID, Start: time.UnixMicro(s.StartTime),
				Took: time.Duration(s.Duration) * time.Microsecond, Warnings: s.Warnings,
			})
		}
	}
	return spans, nil
}
