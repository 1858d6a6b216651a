package process

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"sync"
	"time"
)

var jaeger = sync.OnceValues(foreign{
	env: "SLUICE_JAEGER", name: "jaeger", folder: "sluice-jaeger", version: "1.75.0",
	module: "observe/jaeger", pkg: "github.com/jaegertracing/jaeger/cmd/all-in-one", ldflags: "-s", unoptimized: true,
}.build)

// JaegerProgram returns the program jaeger all-in-one, building it from the module in bench/observe/jaeger into the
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

// StartJaeger runs program on free ports of loopback, with further flags, and returns when it answers. The caller
// kills it.
func StartJaeger(ctx context.Context, program string, extra ...string) (*Jaeger, error) {
	addresses := map[string]string{}
	flags := append([]string{}, extra...)
	for _, name := range []string{
		"collector.otlp.grpc", "collector.otlp.http", "collector.grpc-server", "collector.http-server", "query.http-server",
		"query.grpc-server", "admin.http",
	} {
		address, err := freePort()
		if err != nil {
			return nil, err
		}
		addresses[name] = address
		flags = append(flags, "--"+name+".host-port="+address)
	}
	j := &Jaeger{
		Collector: addresses["collector.otlp.grpc"], Query: "http://" + addresses["query.http-server"], exited: make(chan struct{}),
	}
	j.cmd = exec.Command(program, flags...)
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

// Trace returns the spans of a trace; none, with an error, while it does not know it.
func (j *Jaeger) Trace(ctx context.Context, id string) ([]JaegerSpan, error) {
	details, err := j.Details(ctx, id)
	var spans []JaegerSpan
	for _, s := range details {
		spans = append(spans, s.JaegerSpan)
	}
	return spans, err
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
				References                                []struct{ RefType, SpanID string }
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
				if r.RefType == "CHILD_OF" {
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
