package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/url"

	"go.uber.org/zap"

	"sluice/server/internal/tlsconfig"
	"sluice/server/internal/transport"
)

// This file is the public API of the internal transport and tlsconfig packages.

// ListenConfig names the addresses on which clients are served.
type ListenConfig struct {
	// Client are the --listen-client-urls: gRPC, and HTTP too unless HTTP names addresses of its own.
	Client []url.URL
	// HTTP are the --listen-client-http-urls.
	HTTP []url.URL
	// TLS is used by the https and unixs schemes.
	TLS                     *tls.Config
	Rejected                Rejected // for listeners opened by Bind; may be nil
	ReusePort, ReuseAddress bool     // --socket-reuse-port, --socket-reuse-address
	// Wrap, if set, is applied to each socket below TLS, for example to limit its connections.
	Wrap func(net.Listener) net.Listener
}

func (cfg ListenConfig) internal() transport.ListenConfig {
	return transport.ListenConfig{
		Client: cfg.Client, HTTP: cfg.HTTP, TLS: cfg.TLS, Rejected: transport.Rejected(cfg.Rejected),
		ReusePort: cfg.ReusePort, ReuseAddress: cfg.ReuseAddress, Wrap: cfg.Wrap,
	}
}

// Bind opens a listener other than a client endpoint, such as one for metrics. It applies the socket options of
// cfg, and TLS for the https and unixs schemes.
func (cfg ListenConfig) Bind(ctx context.Context, u url.URL) (net.Listener, error) {
	return cfg.internal().Bind(ctx, u)
}

// Endpoint is a bound address. Connections wait in its backlog until it is served.
type Endpoint struct{ bound *transport.Endpoint }

// Addr returns the bound address.
func (e *Endpoint) Addr() net.Addr { return e.bound.Addr() }

// Close closes the listener. A Server closes the endpoints that it serves.
func (e *Endpoint) Close() error { return e.bound.Close() }

// ServeEarly responds to HTTP/1.1 requests until a Server serves the endpoint. gRPC clients fail to connect meanwhile.
func (e *Endpoint) ServeEarly(handler http.Handler) { e.bound.ServeEarly(handler) }

// Listen binds all addresses. An address listed with both http and https is bound once and serves both.
func Listen(ctx context.Context, cfg ListenConfig) (endpoints []*Endpoint, err error) {
	bound, err := transport.Listen(ctx, cfg.internal())
	for _, e := range bound {
		endpoints = append(endpoints, &Endpoint{e})
	}
	return endpoints, err
}

// AcceptAll calls handle for each accepted connection until l is closed or fails. It backs off while the process
// is out of file descriptors.
func AcceptAll(l net.Listener, handle func(net.Conn)) error { return transport.AcceptAll(l, handle) }

// ServeHTTP2 makes s use the HTTP/2 implementation of golang.org/x/net, which avoids a crash in that of net/http.
// s must have no TLS configuration and must not be serving yet.
func ServeHTTP2(s *http.Server) { transport.ServeHTTP2(s) }

// Rejected is called when a TLS handshake fails.
type Rejected func(c net.Conn, st tls.ConnectionState, err error)

// LogRejected logs failed handshakes in etcd's format. endpoint is "client" or "peer".
func LogRejected(log *zap.Logger, endpoint string) Rejected {
	return Rejected(transport.LogRejected(log, endpoint))
}

// TLSOptions are the TLS settings of the client URLs or of the peer URLs.
type TLSOptions struct {
	CertFile, KeyFile string // --cert-file, --key-file: read again for every handshake
	TrustedCAFile     string // --trusted-ca-file: makes client certificates mandatory by itself; read once
	ClientCertAuth    bool   // --client-cert-auth
	CRLFile           string // --client-crl-file, PEM or DER: read again for every handshake
	AllowedHostnames  []string
	AllowedCNs        []string

	CipherSuites           []uint16 // nil: Go's choice
	MinVersion, MaxVersion uint16   // 0: TLS 1.2, no maximum
}

// ServerTLS validates the files and returns a configuration for ListenConfig.
func ServerTLS(o TLSOptions) (*tls.Config, error) { return tlsconfig.Server(tlsconfig.Options(o)) }

// ClientTLS returns the configuration for outgoing connections. CertFile and KeyFile are the optional client
// certificate. Without TrustedCAFile the system CAs apply. anyServer accepts any server certificate, for
// self-signed members. HTTP/2 is never offered.
func ClientTLS(o TLSOptions, anyServer bool) (*tls.Config, error) {
	return tlsconfig.Client(tlsconfig.Options(o), anyServer)
}

// CheckSAN rejects a certificate whose subject alternative names do not include the remote address. A certificate
// without such names passes.
func CheckSAN(ctx context.Context, cert *x509.Certificate, remote net.Addr) error {
	return tlsconfig.CheckSAN(ctx, cert, remote)
}

// VerifySAN returns a copy of base that applies CheckSAN to client certificates.
func VerifySAN(ctx context.Context, base *tls.Config) *tls.Config {
	return tlsconfig.VerifySAN(ctx, base)
}
