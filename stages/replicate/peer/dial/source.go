package dial

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// TLSSource provides a TLS configuration that may change, for example when a CA is rotated.
type TLSSource interface {
	// Config returns the current configuration, and the same pointer until it changes.
	Config() *tls.Config
	// CloseWhenRevoked changes conn's own copy of the configuration, so that a revocation of the server closes conn.
	CloseWhenRevoked(conn net.Conn, cfg *tls.Config)
}

// tlsConfig returns a copy of the configuration for a new connection.
func (cfg *Config) tlsConfig() *tls.Config {
	secure := cfg.TLS
	if cfg.TLSSource != nil {
		secure = cfg.TLSSource.Config()
	}
	return withoutALPN(secure)
}

// withoutALPN returns a copy that offers no protocol. The peer might choose h2 and then not speak it.
func withoutALPN(secure *tls.Config) *tls.Config {
	secure = secure.Clone()
	if secure != nil {
		secure.NextProtos = nil
	}
	return secure
}

// reloadingTransport makes TLS through an HTTP proxy follow a TLSSource. net/http performs that handshake itself, with
// a fixed configuration, so each configuration needs its own transport.
type reloadingTransport struct {
	direct *http.Transport
	source TLSSource

	mu      sync.Mutex // guards the rest; requests read and write
	config  *tls.Config
	proxied *http.Transport
}

func (t *reloadingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" || Direct(r) {
		return t.direct.RoundTrip(r)
	}
	return t.current().RoundTrip(r)
}

func (t *reloadingTransport) current() *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if config := t.source.Config(); config != t.config {
		if t.proxied != nil {
			t.proxied.CloseIdleConnections()
		}
		t.config, t.proxied = config, t.direct.Clone()
		t.proxied.TLSClientConfig = withoutALPN(config)
	}
	return t.proxied
}

// CloseIdleConnections is called by http.Client.
func (t *reloadingTransport) CloseIdleConnections() {
	t.direct.CloseIdleConnections()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.proxied != nil {
		t.proxied.CloseIdleConnections()
	}
}
