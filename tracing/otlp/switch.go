package otlp

import (
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"sluice/tracing"
)

// Switch is a tracer.SpanBuffer whose Exporter can be replaced. Without one, it discards spans. The zero value has none.
type Switch struct {
	mu      sync.RWMutex // keeps writes away from an Exporter that is being closed
	current atomic.Pointer[Exporter]
}

// Use closes the current Exporter, and sends further spans to e, which may be nil. The caller runs e.
func (s *Switch) Use(e *Exporter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.Swap(e).Close()
}

// Write implements tracer.SpanBuffer.
func (s *Switch) Write(spans []tracing.Span, own bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if e := s.current.Load(); e != nil {
		e.queue.Write(spans, own)
	}
}

// Flush implements tracer.SpanBuffer.
func (s *Switch) Flush() {
	if e := s.current.Load(); e != nil {
		e.queue.Flush()
	}
}

// Backlog implements tracer.SpanBuffer.
func (s *Switch) Backlog() (spans, bytes int64) {
	if e := s.current.Load(); e != nil {
		return e.queue.Backlog()
	}
	return 0, 0
}

// Collector returns the address that cfg and its environment select, without credentials, or "" if it is invalid.
func (cfg Config) Collector() string {
	cfg.Logger = nil
	to, err := chooseEndpoint(cfg, newEnvironment(cfg))
	if err != nil {
		return ""
	}
	address := to.target
	if to.scheme != "" {
		address = to.scheme + "://" + address
	}
	if cfg.HTTP && to.path != tracesPath {
		address += to.path
	}
	return address
}

// ServiceName returns the name under which the spans appear.
func (cfg Config) ServiceName() string {
	cfg.Logger = nil
	return newEnvironment(cfg).resource(cfg)["service.name"]
}

// Redirected returns cfg for another collector, without the headers and without the environment's client certificate.
// The caller must leave its own certificate out of TLS and FollowTLS.
func (cfg Config) Redirected(address string) Config {
	getenv := cfg.Getenv
	if getenv == nil {
		getenv = os.Getenv
	}
	cfg.Address, cfg.Headers = address, nil
	cfg.Getenv = func(name string) string {
		if strings.HasSuffix(name, "_HEADERS") || strings.Contains(name, "_CLIENT_") {
			return ""
		}
		return getenv(name)
	}
	return cfg
}
