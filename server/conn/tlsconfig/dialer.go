package tlsconfig

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// Dialer provides the configuration for outgoing connections. crypto/tls has no callback for a client's CAs, so callers
// ask for the configuration before each connection.
type Dialer struct {
	// ServerName replaces the dialled host in the verification of certificates. Set it before first use.
	ServerName string

	// Fixed.
	base *tls.Config
	pair *credential[keyPair]     // nil without a client certificate
	cas  *credential[bundle]      // nil for the system CAs
	list *credential[revocations] // nil without a CRL file

	sessions *sessions

	mu         sync.Mutex // guards the rest; callers of Config read and write
	config     *tls.Config
	configPair *keyPair
	configCAs  *bundle
}

// Dialer validates the files and follows them. See Client for the meaning of the arguments.
func (s *Set) Dialer(o Options, skipVerify bool) (*Dialer, error) {
	return s.dialer(o, skipVerify, false)
}

// AnonymousDialer is Dialer for a process that acts on behalf of others. It never presents a certificate with a common
// name, which the server would take for the user of every request without a token.
func (s *Set) AnonymousDialer(o Options, skipVerify bool) (*Dialer, error) {
	return s.dialer(o, skipVerify, true)
}

func (s *Set) dialer(o Options, skipVerify, anonymous bool) (_ *Dialer, err error) {
	d := &Dialer{sessions: &s.sessions}
	if o.CertFile != "" || o.KeyFile != "" {
		if d.pair, err = s.keyPair(o.CertFile, o.KeyFile, anonymous); err != nil {
			return nil, err
		}
	}
	if o.TrustedCAFile != "" {
		if d.cas, err = s.bundle(o.TrustedCAFile); err != nil {
			return nil, err
		}
	}
	d.base, d.list = s.baseConfig(o, d.cas)
	d.base.InsecureSkipVerify = skipVerify
	if d.pair != nil {
		d.base.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &d.pair.current().Certificate, nil
		}
	}
	return d, nil
}

// Config returns the current configuration, which the caller must not modify. It returns the same pointer until a
// file changes.
func (d *Dialer) Config() *tls.Config {
	d.mu.Lock()
	defer d.mu.Unlock()
	var pair *keyPair
	if d.pair != nil {
		pair = d.pair.current()
	}
	var cas *bundle
	if d.cas != nil {
		cas = d.cas.current()
	}
	if d.config == nil || pair != d.configPair || cas != d.configCAs {
		d.config, d.configPair, d.configCAs = d.base.Clone(), pair, cas
		d.config.ServerName = d.ServerName
		if cas != nil {
			d.config.RootCAs = cas.pool
		}
	}
	return d.config
}

// CloseWhenRevoked changes cfg, which must be conn's own copy of Config, so that conn is closed if the server's
// certificate is revoked later.
func (d *Dialer) CloseWhenRevoked(conn net.Conn, cfg *tls.Config) {
	d.sessions.closeWhenRevoked(conn, cfg, d.list, d.cas)
}

// DialContext opens a TLS connection.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return (&tls.Dialer{Config: d.Config()}).DialContext(ctx, network, address)
}

// EtcdOptions returns the dial options that make an etcd client of endpoints follow the files. Like that client, it
// chooses plaintext if the first endpoint is an http URL.
func (d *Dialer) EtcdOptions(endpoints []string) []grpc.DialOption {
	if len(endpoints) == 0 || strings.HasPrefix(strings.ToLower(endpoints[0]), "http://") {
		return nil
	}
	return []grpc.DialOption{grpc.WithTransportCredentials(grpcCredentials{credentials.NewTLS(d.Config()), d})}
}

// grpcCredentials uses the dialer's current configuration for each handshake.
type grpcCredentials struct {
	credentials.TransportCredentials
	dialer *Dialer
}

func (c grpcCredentials) ClientHandshake(
	ctx context.Context, authority string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	return credentials.NewTLS(c.dialer.Config()).ClientHandshake(ctx, authority, conn)
}

func (c grpcCredentials) Clone() credentials.TransportCredentials {
	return grpcCredentials{c.TransportCredentials.Clone(), c.dialer}
}
