//go:build integration || long

package otlp

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

func TestARejectedExportIsRepeatedAfterTheRequestedDelay(t *testing.T) {
	g := &gather{got: make(chan received, 2)}
	var calls atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) > 1 {
			g.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	for _, cfg := range []Config{{Address: busyOnce(t, g, time.Second)}, {HTTP: true, Address: server.URL}} {
		began := time.Now()
		e, _ := exportOnce(t, cfg)
		if took, sent := time.Since(began), counted(t, e.metrics.SpansExported); took < time.Second || sent != 2 {
			t.Errorf("%s: %d spans were exported after %v", cfg.Address, sent, took)
		}
	}
}

func TestRetriesEndWithTheExporter(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	cfg, _ := withEnv(Config{Address: silent.Addr().String()}, "TIMEOUT=2000000000")
	start(t, cfg).Export(some("put")) // the cleanup waits for Run
}
