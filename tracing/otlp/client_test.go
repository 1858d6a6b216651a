package otlp

import (
	"context"
	"encoding/pem"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"sluice/internal/durable/smallfile"
	"sluice/tracing"
)

// busyOnce starts a gRPC collector that rejects the first export and asks for a delay.
func busyOnce(t *testing.T, g *gather, delay time.Duration) string {
	var calls atomic.Int32
	return serveGRPC(t, g, grpc.UnaryInterceptor(
		func(ctx context.Context, r any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			if calls.Add(1) > 1 {
				return handle(ctx, r)
			}
			busy, err := status.New(codes.Unavailable, "busy").WithDetails(
				&errdetails.RetryInfo{RetryDelay: durationpb.New(delay)})
			if err != nil {
				return nil, err
			}
			return nil, busy.Err()
		}))
}

func TestADelayBeyondTheTimeoutPostponesTheNextExport(t *testing.T) {
	var delay time.Duration
	// On a busy machine, a short timeout can end before the collector's response.
	for ms := 200; delay != time.Minute && ms < 20_000; ms *= 3 {
		cfg, _ := withEnv(Config{Address: busyOnce(t, &gather{}, time.Minute)}, "TIMEOUT="+strconv.Itoa(ms))
		e, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := e.client.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		delay = e.upload(t.Context(), nil).Delay
		e.stop()
	}
	if delay != time.Minute {
		t.Errorf("the next export follows after %v", delay)
	}
}

func TestLongTextsDoNotExceedTheCollectorsLimit(t *testing.T) {
	const requests = 128
	g := &gather{got: make(chan received, requests)}
	e, err := New(Config{Address: serveGRPC(t, g)}) // accepts 4 MiB
	if err != nil {
		t.Fatal(err)
	}
	long := tracing.Attr{Key: "key", Text: strings.Repeat("k\xff", 1<<19)}
	for range requests {
		span := tracing.Span{Name: "put", Attrs: []tracing.Attr{long, long}}
		e.Export([]tracing.Span{span, span, span})
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { _ = e.Run(ctx) }()
	for counted(t, e.metrics.SpansExported) < 3*requests {
		if counted(t, e.metrics.SpansDropped) > 0 {
			t.Fatal("the collector rejected an export")
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func TestTheClientsIgnoreTheProcessEnvironment(t *testing.T) {
	g := &gather{got: make(chan received, 1)}
	server, secure := httptest.NewServer(g), httptest.NewTLSServer(g)
	defer server.Close()
	defer secure.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	if err := os.WriteFile(ca, text, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"ENDPOINT": secure.URL + "/other", "CERTIFICATE": ca, "HEADERS": "x-token=host", "COMPRESSION": "gzip",
		"PROTOCOL": "http/json",
	} {
		t.Setenv("OTEL_EXPORTER_OTLP_"+name, value)
	}
	for _, cfg := range []Config{{Address: serveGRPC(t, g)}, {HTTP: true, Address: server.URL}} {
		cfg, log := withEnv(cfg)
		if _, ok := exportOnce(t, cfg); !ok {
			t.Fatalf("%s: export failed: %s", cfg.Address, log())
		}
		if got := <-g.got; got.token != "" {
			t.Errorf("%s: header %q", cfg.Address, got.token)
		}
	}
}

// lastUpload is a client that keeps the last export.
type lastUpload struct {
	client
	spans []*tracepb.ResourceSpans
}

func (c *lastUpload) UploadTraces(_ context.Context, spans []*tracepb.ResourceSpans) error {
	c.spans = spans
	return nil
}

func TestASpanExporterGetsWhatACollectorWould(t *testing.T) {
	upload := new(lastUpload)
	cfg, _ := withEnv(Config{
		SpanExporter: otlptrace.NewUnstarted(upload), Service: "etcd", Instance: "m1", Version: "1.2",
		Defaults: map[string]string{"deployment.environment.name": "test"},
	})
	e := start(t, cfg)
	e.Export(all("etcdserverpb.KV/Put"))
	drain(t, e)
	got, want := upload.spans[0], reference()
	if !proto.Equal(got.Resource, want.Resource) || len(got.ScopeSpans) != len(want.ScopeSpans) {
		t.Fatalf("got\n%v\nwant\n%v", got, want)
	}
	scopes := map[string]*tracepb.ScopeSpans{}
	for _, scope := range want.ScopeSpans {
		scopes[scope.Scope.Name] = scope
	}
	for _, scope := range got.ScopeSpans {
		span := scope.Spans[0]
		span.Flags &= 0xff // the SDK adds whether the parent is remote
		for _, link := range span.Links {
			link.Flags = 1
		}
		if span.Status.GetCode() == tracepb.Status_STATUS_CODE_UNSET {
			span.Status = nil
		}
		if want := scopes[scope.Scope.Name]; !proto.Equal(scope, want) {
			t.Errorf("got\n%v\nwant\n%v", scope, want)
		}
	}
}

func TestRetryAfterBeyondTheTimeoutPostponesTheNextExport(t *testing.T) {
	const date = "Mon, 01 Jan 2024 00:00:00 GMT"
	for _, c := range []struct {
		status int
		header string
		want   time.Duration
	}{
		{http.StatusTooManyRequests, "120", 2 * time.Minute},
		{http.StatusServiceUnavailable, "Mon, 01 Jan 2024 00:01:00 GMT", time.Minute},
		{http.StatusServiceUnavailable, "99999999999999999999", math.MaxInt32 * time.Second},
		{http.StatusServiceUnavailable, "soon", 0},
		{http.StatusBadRequest, "120", 0},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Date", date)
			w.Header().Set("Retry-After", c.header)
			w.WriteHeader(c.status)
		}))
		delay := time.Duration(-1)
		// On a busy machine, a short timeout can end before the collector's response.
		for ms := 50; delay != c.want && ms < 5000; ms *= 3 {
			cfg, _ := withEnv(Config{HTTP: true, Address: server.URL}, "TIMEOUT="+strconv.Itoa(ms))
			e, err := New(cfg)
			if err == nil {
				err = e.client.Start(t.Context())
			}
			if err != nil {
				t.Fatal(err)
			}
			delay = e.upload(t.Context(), nil).Delay
			e.stop()
		}
		server.Close()
		if delay != c.want {
			t.Errorf("status %d with Retry-After %q: the next export follows after %v", c.status, c.header, delay)
		}
	}
}

func TestTheLibraryIsNotLeftToReadAnOversizedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, smallfile.Data.Bytes()+1))
	if err != nil {
		t.Fatal(err)
	}
	for _, option := range []string{"CERTIFICATE", "TRACES_CERTIFICATE", "CLIENT_KEY", "TRACES_CLIENT_CERTIFICATE"} {
		t.Run(option, func(t *testing.T) {
			name := "OTEL_EXPORTER_OTLP_" + option
			t.Setenv(name, " "+path)
			for _, overHTTP := range []bool{false, true} {
				c := connection{to: destination{http: overHTTP, address: "http://127.0.0.1:1"}}
				err := c.Start(t.Context())
				if !errors.Is(err, smallfile.ErrTooLarge) || !strings.Contains(err.Error(), name) {
					t.Errorf("over HTTP: %t: %v", overHTTP, err)
				}
			}
		})
	}
}
