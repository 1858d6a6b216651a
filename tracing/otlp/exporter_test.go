package otlp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"sluice/mailbox"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// received is what a collector has got: the request, and the header that exports are given.
type received struct {
	request *collector.ExportTraceServiceRequest
	token   string
}

// gather is a collector.
type gather struct {
	collector.UnimplementedTraceServiceServer
	got chan received
}

func (g *gather) Export(
	ctx context.Context, r *collector.ExportTraceServiceRequest,
) (*collector.ExportTraceServiceResponse, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	token := ""
	if list := md.Get("x-token"); len(list) > 0 {
		token = list[0]
	}
	g.got <- received{r, token}
	return &collector.ExportTraceServiceResponse{}, nil
}

func (g *gather) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	in := &collector.ExportTraceServiceRequest{}
	if err == nil {
		err = proto.Unmarshal(body, in)
	}
	if err != nil || r.URL.Path != "/v1/traces" {
		http.Error(w, "no traces", http.StatusBadRequest)
		return
	}
	g.got <- received{in, r.Header.Get("x-token")}
	w.Header().Set("Content-Type", "application/x-protobuf")
}

func some(name string) []tracing.Span {
	return []tracing.Span{
		{
			Trace: [16]byte{1}, ID: [8]byte{2}, Name: name, Scope: tracing.ScopeCalls, Start: 5, End: 9, Failed: "UNAVAILABLE",
			Attrs: []tracing.Attr{{Key: "user", Text: "root"}, {Key: "raft.index", Number: 7}, {Key: "raft.gap", Number: -3}},
		},
		{
			Trace: [16]byte{1}, ID: [8]byte{3}, Parent: [8]byte{2}, Name: "flush", Start: 6, End: 8,
			Link: &tracing.Context{Trace: [16]byte{5}, Span: [8]byte{4}},
		},
	}
}

// all is some, and a span of the kind that etcd has.
func all(name string) []tracing.Span {
	return append(some(name), tracing.Span{
		Trace: [16]byte{1}, ID: [8]byte{5}, Parent: [8]byte{2}, Name: "range", Scope: tracing.ScopeEtcd, Start: 5, End: 9,
		Attrs: []tracing.Attr{
			{Key: "range_end", Form: tracing.Words}, {Key: "count_only", Number: 1, Form: tracing.Truth},
			{Key: "keys_only", Form: tracing.Truth}, {Key: "rev"},
		},
		Events: []tracing.Event{{At: 6, Name: "Send raft proposal"}},
	})
}

// start runs an Exporter until the test ends.
func start(t *testing.T, cfg Config) *Exporter {
	t.Helper()
	e, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- e.Run(context.Background()) }()
	t.Cleanup(func() {
		e.Close()
		if err := <-ended; !errors.Is(err, mailbox.ErrClosed) && !errors.Is(err, context.Canceled) {
			t.Errorf("Run ended with %v", err)
		}
	})
	return e
}

func text(t *testing.T, list []*commonpb.KeyValue, key string) string {
	t.Helper()
	for _, a := range list {
		if a.GetKey() == key {
			return a.GetValue().GetStringValue()
		}
	}
	t.Errorf("no attribute %s", key)
	return ""
}

// Over both transports, with and without TLS, a collector gets the spans with all they have, of the resource that was
// named, and the headers.
func TestExport(t *testing.T) {
	t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "deployment.environment.name=test,service.name=not-this")
	for _, c := range []struct {
		name      string
		http, tls bool
	}{{"grpc", false, false}, {"grpc, TLS", false, true}, {"http", true, false}, {"http, TLS", true, true}} {
		t.Run(c.name, func(t *testing.T) {
			g := &gather{got: make(chan received, 1)}
			front := httptest.NewUnstartedServer(g)
			front.StartTLS() // for its certificate, if for nothing else
			t.Cleanup(front.Close)
			cfg := Config{
				HTTP: c.http, Service: "etcd", Instance: "m1", Version: "1.2", Headers: map[string]string{"x-token": "secret"},
				Address: front.Listener.Addr().String(),
			}
			if c.tls {
				roots := x509.NewCertPool()
				roots.AddCert(front.Certificate())
				cfg.TLS = &tls.Config{RootCAs: roots}
			}
			switch {
			case !c.http:
				var options []grpc.ServerOption
				if c.tls {
					options = append(options, grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: front.TLS.Certificates})))
				}
				cfg.Address = serveGRPC(t, g, options...)
			case !c.tls:
				plain := httptest.NewServer(g)
				t.Cleanup(plain.Close)
				cfg.Address = plain.Listener.Addr().String()
			}
			e := start(t, cfg)
			e.Export(all("etcdserverpb.KV/Put"))
			var got received
			select {
			case got = <-g.got:
			case <-time.After(wait.Limit):
				t.Fatal("nothing was exported")
			}
			verify(t, got)
		})
	}
}

func serveGRPC(t *testing.T, g *gather, options ...grpc.ServerOption) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(options...)
	collector.RegisterTraceServiceServer(s, g)
	served := make(chan error)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Stop()
		<-served
	})
	return l.Addr().String()
}

func verify(t *testing.T, got received) {
	t.Helper()
	if got.token != "secret" {
		t.Errorf("header %q", got.token)
	}
	r := got.request.GetResourceSpans()[0]
	for key, want := range map[string]string{
		"service.name": "etcd", "service.instance.id": "m1", "deployment.environment.name": "test",
	} {
		if is := text(t, r.GetResource().GetAttributes(), key); is != want {
			t.Errorf("%s is %q, want %q", key, is, want)
		}
	}
	if !proto.Equal(r, reference()) {
		t.Errorf("got\n%v\nwant\n%v", r, reference())
	}
}

// pair is an attribute.
func pair[V any](key string, v V) *commonpb.KeyValue {
	value := &commonpb.AnyValue{}
	switch v := any(v).(type) {
	case string:
		value.Value = &commonpb.AnyValue_StringValue{StringValue: v}
	case bool:
		value.Value = &commonpb.AnyValue_BoolValue{BoolValue: v}
	case int:
		value.Value = &commonpb.AnyValue_IntValue{IntValue: int64(v)}
	}
	return &commonpb.KeyValue{Key: key, Value: value}
}

// reference is the request of all, made of messages.
func reference() *tracepb.ResourceSpans {
	const schemaURL = "https://opentelemetry.io/schemas/1.40.0"
	id := func(first byte, size int) []byte { return append([]byte{first}, make([]byte, size-1)...) }
	in := func(name, version string, spans ...*tracepb.Span) *tracepb.ScopeSpans {
		return &tracepb.ScopeSpans{
			Scope: &commonpb.InstrumentationScope{Name: name, Version: version}, Spans: spans, SchemaUrl: schemaURL,
		}
	}
	return &tracepb.ResourceSpans{
		Resource: &resourcepb.Resource{Attributes: []*commonpb.KeyValue{
			pair("deployment.environment.name", "test"), pair("service.instance.id", "m1"), pair("service.name", "etcd"),
		}},
		SchemaUrl: schemaURL,
		ScopeSpans: []*tracepb.ScopeSpans{
			in("sluice", "1.2", &tracepb.Span{
				TraceId: id(1, 16), SpanId: id(3, 8), ParentSpanId: id(2, 8), Name: "flush", Kind: tracepb.Span_SPAN_KIND_INTERNAL,
				StartTimeUnixNano: 6, EndTimeUnixNano: 8, Flags: 1,
				Links: []*tracepb.Span_Link{{TraceId: id(5, 16), SpanId: id(4, 8), Flags: 1}},
			}),
			in("sluice/server/rpc", "1.2", &tracepb.Span{
				TraceId: id(1, 16), SpanId: id(2, 8), Name: "etcdserverpb.KV/Put", Kind: tracepb.Span_SPAN_KIND_SERVER,
				StartTimeUnixNano: 5, EndTimeUnixNano: 9, Flags: 1,
				Attributes: []*commonpb.KeyValue{pair("user", "root"), pair("raft.index", 7), pair("raft.gap", -3)},
				Status:     &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR, Message: "UNAVAILABLE"},
			}),
			in("go.etcd.io/etcd", "", &tracepb.Span{
				TraceId: id(1, 16), SpanId: id(5, 8), ParentSpanId: id(2, 8), Name: "range", Kind: tracepb.Span_SPAN_KIND_INTERNAL,
				StartTimeUnixNano: 5, EndTimeUnixNano: 9, Flags: 1,
				Attributes: []*commonpb.KeyValue{pair("range_end", ""), pair("count_only", true), pair("keys_only", false), pair("rev", 0)},
				Events:     []*tracepb.Span_Event{{TimeUnixNano: 6, Name: "Send raft proposal"}},
			}),
		},
	}
}

// client is a collector's client that does what it is told.
type client struct {
	hang bool // fixed

	mu    sync.Mutex // guards what follows
	fail  error
	spans int
}

func (c *client) set(fail error) {
	c.mu.Lock()
	c.fail = fail
	c.mu.Unlock()
}

func (c *client) got() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.spans
}

func (*client) Start(context.Context) error { return nil }
func (*client) Stop(context.Context) error  { return nil }

func (c *client) UploadTraces(ctx context.Context, list []*tracepb.ResourceSpans) error {
	if c.hang {
		<-ctx.Done()
		return ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fail == nil {
		data, err := proto.Marshal(list[0])
		sent := &tracepb.ResourceSpans{}
		if err := errors.Join(err, proto.Unmarshal(data, sent)); err != nil {
			return err
		}
		for _, of := range sent.GetScopeSpans() {
			c.spans += len(of.GetSpans())
		}
	}
	return c.fail
}

// Keys and errors of any bytes cost nobody a trace.
func TestBytesThatAreNoText(t *testing.T) {
	g := &gather{got: make(chan received, 1)}
	start(t, Config{Address: serveGRPC(t, g)}).Export([]tracing.Span{
		{Name: "put", Failed: "no \xff", Attrs: []tracing.Attr{{Key: "key", Text: "a\xfeb", Form: tracing.Words}}},
	})
	got := (<-g.got).request.GetResourceSpans()[0]
	span := got.GetScopeSpans()[0].GetSpans()[0]
	if text := span.GetAttributes()[0].GetValue().GetStringValue(); text != "a\ufffdb" {
		t.Errorf("key %q", text)
	}
	if text := span.GetStatus().GetMessage(); text != "no \ufffd" {
		t.Errorf("status %q", text)
	}
}

// A collector that is down costs a try now and then, a log line a minute, and what fits into the queue; there is no
// room while that is full. When it is back, spans flow again.
func TestCollectorDown(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		core, lines := observer.New(zap.InfoLevel)
		c := &client{fail: errors.New("refused")}
		e, err := newExporter(Config{Queue: 20, Logger: zap.New(core)}, c)
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error)
		go func() { ended <- e.Run(context.Background()) }()
		full := 0
		for range 60_000 {
			if e.Room() {
				e.Export(some("put"))
			} else {
				full++
			}
			wait.Advance(10 * time.Millisecond)
		}
		if full < 50_000 {
			t.Errorf("room %d times of 60000", 60_000-full)
		}
		synctest.Wait()
		if n := counted(t, e.metrics.ExportFailures); n > 30 || n < 10 {
			t.Errorf("%d tries in ten minutes", n)
		}
		if n := lines.FilterMessage("export of traces failed").Len(); n > 11 || n < 5 {
			t.Errorf("%d lines in ten minutes", n)
		}
		c.set(nil)
		wait.Advance(time.Minute)
		if c.got() == 0 || !e.Room() || lines.FilterMessage("traces are exported again").Len() != 1 {
			t.Errorf("%d spans after it came back, room %t", c.got(), e.Room())
		}
		e.Close()
		if err := <-ended; !errors.Is(err, mailbox.ErrClosed) {
			t.Errorf("Run ended with %v", err)
		}
	})
}

// At the end, what waits is exported at once; a collector that does not answer delays it by two seconds at most.
func TestEnd(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, hang := range []bool{false, true} {
			c := &client{hang: hang}
			e, err := newExporter(Config{}, c)
			if err != nil {
				t.Fatal(err)
			}
			ended := make(chan error)
			go func() { ended <- e.Run(context.Background()) }()
			for range 300 {
				e.Export(some("put"))
			}
			wait.Advance(time.Millisecond)
			began := time.Now()
			e.Close()
			e.Close()
			<-ended
			if took := time.Since(began); took > stopMax || !hang && (took > 0 || c.got() != 600) {
				t.Errorf("hanging %t: took %v, %d spans", hang, took, c.got())
			}
			e.Export(some("late"))
			synctest.Wait()
		}
	})
}
