package embed_test

import (
	"context"
	"errors"
	"expvar"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"sluice/server/embed"
	"sluice/tests/testkit/wait"
)

// stateAtStart is the process-wide state before any member has run.
var stateAtStart string

func TestMain(m *testing.M) {
	stateAtStart = processState()
	goleak.VerifyTestMain(m)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("error %v, want %q", err, text)
	}
}

// startReady returns a ready member whose startup context is already canceled.
func startReady(t *testing.T, cfg embed.Config) *embed.Member {
	t.Helper()
	ctx, cancel := context.WithCancel(wait.Context(t))
	m, err := embed.Start(ctx, cfg)
	cancel()
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	must(t, m.WaitReady(wait.Context(t)))
	return m
}

func connect(t *testing.T, urls []string) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: urls, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func put(t *testing.T, m *embed.Member, value string) {
	t.Helper()
	c := connect(t, m.ClientURLs())
	wait.Until(t, func(context.Context) error { // a leader change can fail a put
		_, err := c.Put(wait.Context(t), "key", value)
		return err
	})
}

func wantValue(t *testing.T, url, value string) {
	t.Helper()
	got, err := connect(t, []string{url}).Get(wait.Context(t), "key")
	must(t, err)
	if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != value {
		t.Errorf("%s has %v, want %q", url, got.Kvs, value)
	}
}

// unavailablePeer returns the URL of a server that is not a member.
func unavailablePeer(t *testing.T) string {
	s := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(s.Close)
	return s.URL
}

func TestAdvertisedURLsFollowBoundPorts(t *testing.T) {
	for name, cfg := range map[string]embed.Config{
		"defaults":         {},
		"other host":       {Flags: []string{"--advertise-client-urls=http://localhost:0"}},
		"several URLs":     {ClientURLs: []string{"http://localhost:0", "http://127.0.0.1:0"}},
		"unix socket":      {ClientURLs: []string{"unix://" + filepath.Join(t.TempDir(), "s")}},
		"explicit cluster": {Name: "a", Flags: []string{"--initial-cluster=a=http://127.0.0.1:0"}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg.DataDir = t.TempDir()
			m := startReady(t, cfg)
			put(t, m, name)
			for _, url := range m.ClientURLs() {
				wantValue(t, url, name)
			}
			list, err := connect(t, m.ClientURLs()).MemberList(wait.Context(t))
			must(t, err)
			got := list.Members[0]
			if got.ID != m.ID() || !slices.Equal(got.ClientURLs, m.ClientURLs()) ||
				!slices.Equal(got.PeerURLs, m.PeerURLs()) || strings.HasSuffix(got.PeerURLs[0], ":0") {
				t.Errorf("listed as %v, want %v and %v", got, m.ClientURLs(), m.PeerURLs())
			}
		})
	}
}

func TestDataDirIsExclusiveUntilClose(t *testing.T) {
	cfg := embed.Config{DataDir: t.TempDir()}
	m := startReady(t, cfg)
	if _, err := embed.Start(wait.Context(t), cfg); !errors.Is(err, embed.ErrDataDirInUse) {
		t.Errorf("second start: %v", err)
	}
	put(t, m, "kept")
	must(t, m.Close())
	if err := m.WaitReady(wait.Context(t)); !errors.Is(err, embed.ErrClosed) {
		t.Errorf("WaitReady after Close: %v", err)
	}
	wantValue(t, startReady(t, cfg).ClientURLs()[0], "kept")
}

func TestMemberWithoutQuorumCanBeClosed(t *testing.T) {
	m, err := embed.Start(wait.Context(t), embed.Config{
		Name: "a", DataDir: t.TempDir(),
		Flags: []string{"--initial-cluster=a=http://127.0.0.1:0,b=" + unavailablePeer(t)},
	})
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := m.WaitReady(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("WaitReady: %v", err)
	}
	must(t, m.Close())
}

func TestInvalidConfigIsAnError(t *testing.T) {
	dir := t.TempDir()
	flag := func(f string) embed.Config { return embed.Config{DataDir: dir, Flags: []string{f}} }
	for want, cfg := range map[string]embed.Config{
		"DataDir is required":       {},
		"ShutdownGrace is negative": {DataDir: dir, ShutdownGrace: -1},
		"contains a comma":          {DataDir: dir, Name: "a,b"},
		"ClientURLs: URL scheme":    {DataDir: dir, ClientURLs: []string{"ftp://127.0.0.1:0"}},
		"PeerURLs: URL address":     {DataDir: dir, PeerURLs: []string{"http://127.0.0.1"}},
		"not defined: -nope":        flag("--nope"),
		"1.5MiB":                    flag("--flight-bytes=1MB"),
		"not a valid flag":          flag("word"),
		"--heartbeat-interval":      flag("--heartbeat-interval=0"),
		"do not start a member":     flag("--help"),
		"--config-file is not":      flag("--config-file=x"),
		"unrecognized level":        flag("--log-level=trace"),
		"set Config.Logger":         flag("--log-outputs=stdout"),
		"set only one of": {
			DataDir: t.TempDir(), SpanExporter: tracetest.NewNoopExporter(),
			Flags: []string{"--distributed-tracing-address=127.0.0.1:1"},
		},
		"set Config.Name":       flag("--name=x"),
		"set Config.ClientURLs": flag("--listen-client-urls=http://localhost:0"),
		"no https listener":     flag("--advertise-client-urls=https://127.0.0.1:0"),
		"peer b has port 0":     flag("--initial-cluster=default=http://127.0.0.1:0,b=http://localhost:0"),
	} {
		_, err := embed.Start(wait.Context(t), cfg)
		wantError(t, err, want)
	}
	for want, configs := range map[string][]embed.Config{
		"at least one member":   nil,
		"duplicate member name": {{DataDir: dir}, {DataDir: dir, Name: "member-1"}},
		"use Start":             {flag("--initial-cluster=member-1=http://127.0.0.1:0")},
		"token differs":         {{DataDir: dir}, flag("--initial-cluster-token=other")},
	} {
		_, err := embed.StartCluster(wait.Context(t), configs...)
		wantError(t, err, want)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := embed.Start(ctx, embed.Config{DataDir: dir}); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled start: %v", err)
	}
}

func processState() string {
	gc := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(gc)
	var names []string
	expvar.Do(func(v expvar.KeyValue) { names = append(names, v.Key) })
	families, err := prometheus.DefaultGatherer.Gather()
	for _, f := range families {
		names = append(names, f.GetName())
	}
	return fmt.Sprintf("GC %d %d, mutex profile %d, otel %T %T, zap %p, %d variables, registered %v %v",
		gc[0].Value.Uint64(), gc[1].Value.Uint64(), runtime.SetMutexProfileFraction(-1),
		otel.GetTracerProvider(), otel.GetTextMapPropagator(), zap.L(), len(os.Environ()), names, err)
}

func TestProcessWideStateIsUntouched(t *testing.T) {
	put(t, startReady(t, embed.Config{DataDir: t.TempDir(), Flags: []string{
		"--enable-pprof", "--enable-distributed-tracing",
		"--distributed-tracing-address=" + strings.TrimPrefix(unavailablePeer(t), "http://"),
	}}), "value")
	if got := processState(); got != stateAtStart {
		t.Errorf("state changed from\n%s\nto\n%s", stateAtStart, got)
	}
	for _, path := range []string{"/debug/pprof/", "/metrics", "/health"} {
		if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest(http.MethodGet, path, nil)); pattern != "" {
			t.Errorf("http.DefaultServeMux serves %s", pattern)
		}
	}
}

func TestEnvironmentIsIgnored(t *testing.T) {
	t.Setenv("ETCD_HEARTBEAT_INTERVAL", "invalid")
	put(t, startReady(t, embed.Config{DataDir: t.TempDir()}), "value")
}
