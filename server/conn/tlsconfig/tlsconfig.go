// Package tlsconfig builds TLS configurations from certificate files, revocation lists and allow lists.
//
// The files are followed while the process runs: see Set. A file that is missing or invalid leaves its last good
// version in force. A change affects established connections only if it revokes their certificate.
package tlsconfig

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
)

// Options are the TLS settings of the client URLs or of the peer URLs.
type Options struct {
	CertFile, KeyFile string // --cert-file, --key-file
	TrustedCAFile     string // --trusted-ca-file: makes client certificates mandatory by itself
	ClientCertAuth    bool   // --client-cert-auth
	CRLFile           string // --client-crl-file, DER
	AllowedHostnames  []string
	AllowedCNs        []string

	CipherSuites           []uint16 // nil: Go's choice
	MinVersion, MaxVersion uint16   // 0: TLS 1.2, no maximum
}

var errClientCertAuth = errors.New("client certificate authentication failed")

// Server validates the files and returns the configuration of a listener that follows them. Use PerConnection to
// extend it.
func (s *Set) Server(o Options) (*tls.Config, error) {
	pair, err := s.keyPair(o.CertFile, o.KeyFile, false)
	if err != nil {
		return nil, err
	}
	var cas *credential[bundle]
	if o.TrustedCAFile != "" {
		if cas, err = s.bundle(o.TrustedCAFile); err != nil {
			return nil, err
		}
	}
	cfg, list := s.baseConfig(o, cas)
	cfg.NextProtos = []string{"h2", "http/1.1"}
	cfg.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &pair.current().Certificate, nil }
	if o.TrustedCAFile != "" || o.ClientCertAuth {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	}
	if cas != nil {
		// Verification stays with crypto/tls. It records the chains from which user names are taken, and does not
		// resume a session whose CA has left ClientCAs.
		cfg.ClientCAs = cas.current().pool
	}
	if cas == nil && list == nil {
		return cfg, nil
	}
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		current := cfg.Clone()
		if cas != nil {
			current.ClientCAs = cas.current().pool
		}
		s.sessions.closeWhenRevoked(hello.Conn, current, list, cas)
		return current, nil
	}
	return cfg, nil
}

// PerConnection returns a copy of base that calls adjust on the configuration of each connection. It preserves the
// effect of base.GetConfigForClient.
func PerConnection(base *tls.Config, adjust func(*tls.ClientHelloInfo, *tls.Config)) *tls.Config {
	outer := base.Clone()
	outer.GetConfigForClient = func(hello *tls.ClientHelloInfo) (chosen *tls.Config, err error) {
		if base.GetConfigForClient != nil {
			if chosen, err = base.GetConfigForClient(hello); err != nil {
				return nil, err
			}
		}
		chosen = cmp.Or(chosen, base).Clone()
		adjust(hello, chosen)
		return chosen, nil
	}
	return outer
}

// Client returns the configuration for outgoing connections. CertFile and KeyFile are the optional client
// certificate. The server's certificate must be signed by TrustedCAFile (default: the system CAs), match the dialled
// host, and be on the allow lists, if any. skipVerify accepts any certificate, for self-signed members. HTTP/2 is
// never offered, because peers would negotiate it and then not speak it.
//
// The result keeps the CAs that TrustedCAFile has now. Set.Dialer follows that file too.
func Client(o Options, skipVerify bool) (*tls.Config, error) {
	d, err := new(Set).Dialer(o, skipVerify)
	if err != nil {
		return nil, err
	}
	return d.Config(), nil
}

// baseConfig returns the settings common to both directions. It checks the remote certificate against the allow lists
// and then the CRL, for resumed sessions too. The list is nil without a CRL file, and cas without a CA file.
func (s *Set) baseConfig(o Options, cas *credential[bundle]) (*tls.Config, *credential[revocations]) {
	cfg := &tls.Config{
		MinVersion:   max(o.MinVersion, tls.VersionTLS12),
		MaxVersion:   o.MaxVersion,
		CipherSuites: o.CipherSuites,
	}
	var list *credential[revocations]
	if o.CRLFile != "" {
		list = s.revocations(o.CRLFile)
	}
	cfg.VerifyConnection = func(st tls.ConnectionState) error {
		err := o.checkAllowed(st)
		if err == nil && list != nil {
			err = checkRevoked(list, remoteOf(st, cas))
		}
		if err == nil {
			s.noteUse(st.VerifiedChains)
		}
		return err
	}
	return cfg, list
}

// checkAllowed checks the remote certificate against the allow lists.
func (o *Options) checkAllowed(st tls.ConnectionState) error {
	if len(o.AllowedHostnames) == 0 && len(o.AllowedCNs) == 0 {
		return nil
	}
	for _, chain := range st.VerifiedChains {
		if len(chain) == 0 {
			continue
		}
		if slices.Contains(o.AllowedCNs, chain[0].Subject.CommonName) {
			return nil
		}
		for _, name := range o.AllowedHostnames {
			if chain[0].VerifyHostname(name) == nil {
				return nil
			}
		}
	}
	return errClientCertAuth
}

// checkRevoked rejects revoked certificates. If the CRL has never been readable, it rejects every certificate.
func checkRevoked(list *credential[revocations], other remote) error {
	revoked := list.current()
	if len(other.sent) == 0 {
		return nil
	}
	if revoked == nil {
		return fmt.Errorf("read revocation list %s: %w", list.paths[0], list.describe().err)
	}
	if c := revoked.find(other); c != nil {
		return fmt.Errorf("transport: certificate serial %x revoked", c.SerialNumber.Bytes()) // etcd's text
	}
	return nil
}

// VerifySAN returns a copy of base that applies CheckSAN to client certificates.
func VerifySAN(ctx context.Context, base *tls.Config) *tls.Config {
	return PerConnection(base, func(hello *tls.ClientHelloInfo, cfg *tls.Config) {
		verify := cfg.VerifyConnection
		cfg.VerifyConnection = func(st tls.ConnectionState) error {
			if verify != nil {
				if err := verify(st); err != nil {
					return err
				}
			}
			if len(st.PeerCertificates) == 0 {
				return nil
			}
			return CheckSAN(ctx, st.PeerCertificates[0], hello.Conn.RemoteAddr())
		}
	})
}
