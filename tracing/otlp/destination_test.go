package otlp

import (
	"compress/gzip"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"sluice/tests/testkit/wait"
)

// withEnv gives cfg an environment and a log. A name without the OTEL_ prefix is an option of the OTLP exporter.
func withEnv(cfg Config, variables ...string) (Config, func() string) {
	env := map[string]string{}
	for _, variable := range variables {
		if !strings.HasPrefix(variable, "OTEL_") {
			variable = "OTEL_EXPORTER_OTLP_" + variable
		}
		name, value, _ := strings.Cut(variable, "=")
		env[name] = value
	}
	core, lines := observer.New(zap.InfoLevel)
	cfg.Getenv, cfg.Logger = func(name string) string { return env[name] }, zap.New(core)
	return cfg, func() (text string) {
		for _, line := range lines.All() {
			text += fmt.Sprintln(line.Message, line.ContextMap())
		}
		return text
	}
}

func TestCollectorAddresses(t *testing.T) {
	const overHTTP, overGRPC = true, false
	for _, c := range []struct {
		http               bool
		address, env, want string
		secure             bool
		warning            string
	}{
		{overGRPC, "", "", "localhost:4317", false, ""},
		{overHTTP, "", "", "http://localhost:4318/v1/traces", false, ""},
		{overHTTP, "c:1", "", "http://c:1/v1/traces", false, ""},
		{overHTTP, "http://c:1", "", "http://c:1/v1/traces", false, ""},
		{overHTTP, "https://c/", "", "https://c/v1/traces", true, ""},
		{overHTTP, "http://c:1/own", "", "http://c:1/own", false, ""},
		{overHTTP, "http://u:secret@c:1", "", "http://c:1/v1/traces", false, "password"},
		{overGRPC, "https://c:1", "", "c:1", true, ""},
		{overGRPC, "grpc://c:1", "", "c:1", false, ""},
		{overGRPC, "dns:///c:1", "", "dns:///c:1", false, ""},
		{overGRPC, "unix:///run/c", "", "unix:///run/c", false, ""},
		{overGRPC, "", "ENDPOINT=https://e:1", "e:1", true, ""},
		{overGRPC, "c:1", "ENDPOINT=https://e:1", "c:1", false, ""},
		{overHTTP, "", "ENDPOINT=http://e:1/base/", "http://e:1/base/v1/traces", false, ""},
		{overHTTP, "", "ENDPOINT=http://e:1 TRACES_ENDPOINT=http://t:1/in", "http://t:1/in", false, ""},
		{overGRPC, "", "ENDPOINT=e:1 INSECURE=false", "e:1", true, ""},
		{overGRPC, "", "ENDPOINT=https://e:1 INSECURE=true", "e:1", true, ""},
		{overGRPC, "", "ENDPOINT=http://u:secret@[", "localhost:4317", false, "ENDPOINT"},
		{overGRPC, "", "INSECURE=maybe", "localhost:4317", false, "INSECURE"},
		{overGRPC, "", "CERTIFICATE=missing.pem", "localhost:4317", true, "CERTIFICATE"},
		{overGRPC, "", "CLIENT_KEY=key.pem", "localhost:4317", true, "together"},
		{overGRPC, "http://c:1", "CERTIFICATE=ca.pem", "c:1", false, "does not use TLS"},
		{overGRPC, "", "TIMEOUT=5s", "localhost:4317", false, "milliseconds"},
		{overGRPC, "", "COMPRESSION=zstd", "localhost:4317", false, "zstd"},
		{overGRPC, "", "HEADERS=a=b,secret,c=%zzsecret,d=%0Asecret", "localhost:4317", false, "entry 4"},
	} {
		cfg, log := withEnv(Config{HTTP: c.http, Address: c.address}, strings.Fields(c.env)...)
		got, err := newDestination(cfg)
		if err != nil || got.address != c.want || (got.tls != nil) != c.secure {
			t.Errorf("%+v: got %+v, %v", c, got, err)
		}
		if text := log(); !strings.Contains(text, c.warning) || (text == "") != (c.warning == "") ||
			strings.Contains(text, "secret") {
			t.Errorf("%+v: logged %q", c, text)
		}
	}
	if _, err := New(Config{HTTP: true, Address: "dns:///c:1"}); err == nil {
		t.Error("a gRPC target was accepted for HTTP")
	}
}

func TestResourcePriorities(t *testing.T) {
	defaults := map[string]string{"service.name": "etcd", "service.instance.id": "m1"}
	for _, c := range []struct{ flag, name, attribute, want string }{
		{"", "", "", "etcd"},
		{"", "", "service.name=attribute", "attribute"},
		{"", "name", "service.name=attribute", "name"},
		{"flag", "name", "service.name=attribute", "flag"},
	} {
		cfg, log := withEnv(Config{Service: c.flag, Defaults: defaults},
			"OTEL_SERVICE_NAME="+c.name, "OTEL_RESOURCE_ATTRIBUTES=a=b%20c,,"+c.attribute)
		want := map[string]string{"service.name": c.want, "service.instance.id": "m1", "a": "b c"}
		if got := newEnvironment(cfg).resource(cfg); !maps.Equal(got, want) || !strings.Contains(log(), "entry 2") {
			t.Errorf("%+v: got %v, logged %q", c, got, log())
		}
	}
}

// exportOnce sends two spans, and returns the exporter and whether the export succeeded.
func exportOnce(t *testing.T, cfg Config) (*Exporter, bool) {
	t.Helper()
	e := start(t, cfg)
	e.Export(some("put"))
	drain(t, e)
	return e, counted(t, e.metrics.ExportFailures) == 0
}

func drain(t *testing.T, e *Exporter) {
	t.Helper()
	wait.For(t, "an empty queue", func() bool {
		spans, _ := e.queue.Backlog()
		return spans == 0
	})
}

func TestExportConfiguredByTheEnvironment(t *testing.T) {
	g := &gather{got: make(chan received, 1)}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := gzip.NewReader(r.Body)
		if err != nil || r.Header.Get("Content-Encoding") != "gzip" {
			http.Error(w, "not compressed", http.StatusBadRequest)
			return
		}
		r.Body = body
		g.ServeHTTP(w, r)
	}))
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(ca, text, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, endpoint := range [][]string{
		{"ENDPOINT=" + server.URL, "CERTIFICATE=" + ca}, {"ENDPOINT=dns:///" + serveGRPC(t, g)},
	} {
		variables := append(endpoint, "COMPRESSION=gzip", "HEADERS=x-token=a%20b")
		cfg, log := withEnv(Config{HTTP: len(endpoint) == 2}, variables...)
		if _, ok := exportOnce(t, cfg); !ok {
			t.Fatalf("%v: export failed: %s", endpoint, log())
		}
		if got := <-g.got; got.token != "a b" {
			t.Errorf("%v: header %q", endpoint, got.token)
		}
	}
}

func TestExportFailuresAreLoggedWithoutHeaderValues(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil && r.URL.Path == "/hang" {
			<-r.Context().Done()
		}
		http.Error(w, "bad token "+strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), http.StatusUnauthorized)
	}))
	defer server.Close()
	for want, variables := range map[string][]string{
		"bad token ***":     {"ENDPOINT=" + server.URL, "HEADERS=authorization=Bearer%20s3cret"},
		"deadline exceeded": {"TRACES_ENDPOINT=" + server.URL + "/hang", "TIMEOUT=20"},
	} {
		cfg, log := withEnv(Config{HTTP: true}, variables...)
		if _, ok := exportOnce(t, cfg); ok || !strings.Contains(log(), want) {
			t.Errorf("want %q: success %v, logged %q", want, ok, log())
		}
	}
}

// picky is a collector that reports a partial success.
type picky struct {
	collector.UnimplementedTraceServiceServer
	response *collector.ExportTraceServiceResponse
}

func (p picky) Export(
	context.Context, *collector.ExportTraceServiceRequest,
) (*collector.ExportTraceServiceResponse, error) {
	return p.response, nil
}

func (p picky) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	body, _ := proto.Marshal(p.response) // a failure shows as a missing warning
	w.Header().Set("Content-Type", "application/x-protobuf")
	_, _ = w.Write(body)
}

func counted(t *testing.T, c prometheus.Counter) int64 {
	t.Helper()
	var m dto.Metric
	if err := c.Write(&m); err != nil {
		t.Fatal(err)
	}
	return int64(m.GetCounter().GetValue())
}

func TestPartialSuccessDropsOnlyRejectedSpans(t *testing.T) {
	for rejected, dropped := range map[int64]int64{0: 0, 1: 1, 99: 2} {
		p := picky{response: &collector.ExportTraceServiceResponse{
			PartialSuccess: &collector.ExportTracePartialSuccess{RejectedSpans: rejected, ErrorMessage: "old schema"},
		}}
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		overGRPC, overHTTP := grpc.NewServer(), httptest.NewServer(p)
		collector.RegisterTraceServiceServer(overGRPC, p)
		go func() { _ = overGRPC.Serve(listener) }()
		t.Cleanup(overGRPC.Stop)
		t.Cleanup(overHTTP.Close)
		for _, cfg := range []Config{{Address: listener.Addr().String()}, {HTTP: true, Address: overHTTP.URL}} {
			cfg, log := withEnv(cfg)
			e, ok := exportOnce(t, cfg)
			lost, sent := counted(t, e.metrics.SpansDropped), counted(t, e.metrics.SpansExported)
			if !ok || lost != dropped || sent != 2-dropped || !strings.Contains(log(), "old schema") {
				t.Errorf("%s rejects %d: success %v, %d dropped, %d exported, log %q",
					cfg.Address, rejected, ok, lost, sent, log())
			}
		}
	}
}
