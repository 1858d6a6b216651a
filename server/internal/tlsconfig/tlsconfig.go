// Package tlsconfig builds TLS configurations from certificate files, revocation lists and allow lists.
package tlsconfig

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

// Options are the TLS settings of the client URLs or of the peer URLs.
type Options struct {
	CertFile, KeyFile string // --cert-file, --key-file: read again for every handshake
	TrustedCAFile     string // --trusted-ca-file: makes client certificates mandatory by itself; read once
	ClientCertAuth    bool   // --client-cert-auth
	CRLFile           string // --client-crl-file, DER: read again for every handshake
	AllowedHostnames  []string
	AllowedCNs        []string

	CipherSuites           []uint16 // nil: Go's choice
	MinVersion, MaxVersion uint16   // 0: TLS 1.2, no maximum
}

var (
	errClientCertAuth = errors.New("client certificate authentication failed")
	errRevoked        = errors.New("certificate serial is revoked")
)

// sanLookupTimeout bounds the DNS lookups for one connection.
const sanLookupTimeout = 5 * time.Second

// Server validates the files and returns the configuration of a listener.
func Server(o Options) (*tls.Config, error) {
	if _, err := tls.LoadX509KeyPair(o.CertFile, o.KeyFile); err != nil {
		return nil, fmt.Errorf("load certificate %s, key %s: %w", o.CertFile, o.KeyFile, err)
	}
	cfg := &tls.Config{
		MinVersion:   max(o.MinVersion, tls.VersionTLS12),
		MaxVersion:   o.MaxVersion,
		CipherSuites: o.CipherSuites,
		NextProtos:   []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			cert, err := tls.LoadX509KeyPair(o.CertFile, o.KeyFile)
			return &cert, err
		},
		VerifyConnection: o.verify,
	}
	if o.TrustedCAFile != "" {
		cas, err := certPool(o.TrustedCAFile)
		if err != nil {
			return nil, err
		}
		cfg.ClientCAs = cas
	}
	if o.TrustedCAFile != "" || o.ClientCertAuth {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	}
	return cfg, nil
}

// Client returns the configuration for outgoing connections. CertFile and KeyFile are the optional client
// certificate. The server's certificate must be signed by TrustedCAFile (default: the system CAs), match the dialled
// host, and be on the allow lists, if any. skipVerify accepts any certificate, for self-signed members. HTTP/2 is
// never offered, because peers would negotiate it and then not speak it.
func Client(o Options, skipVerify bool) (*tls.Config, error) {
	cfg := &tls.Config{
		MinVersion:         max(o.MinVersion, tls.VersionTLS12),
		MaxVersion:         o.MaxVersion,
		CipherSuites:       o.CipherSuites,
		InsecureSkipVerify: skipVerify,
		VerifyConnection:   o.verify,
	}
	if o.CertFile != "" || o.KeyFile != "" {
		if _, err := tls.LoadX509KeyPair(o.CertFile, o.KeyFile); err != nil {
			return nil, fmt.Errorf("load certificate %s, key %s: %w", o.CertFile, o.KeyFile, err)
		}
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			cert, err := tls.LoadX509KeyPair(o.CertFile, o.KeyFile)
			return &cert, err
		}
	}
	if o.TrustedCAFile != "" {
		cas, err := certPool(o.TrustedCAFile)
		if err != nil {
			return nil, err
		}
		cfg.RootCAs = cas
	}
	return cfg, nil
}

func certPool(file string) (*x509.CertPool, error) {
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read trusted CA file: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("trusted CA file %s contains no certificate", file)
	}
	return pool, nil
}

// verify checks the remote certificate against the CRL and the allow lists. It also runs for resumed sessions.
func (o *Options) verify(st tls.ConnectionState) error {
	if o.CRLFile != "" {
		if err := o.checkRevoked(st.PeerCertificates); err != nil {
			return err
		}
	}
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

// checkRevoked rejects revoked certificates. If the CRL is unreadable, it rejects every certificate.
func (o *Options) checkRevoked(certs []*x509.Certificate) error {
	der, err := os.ReadFile(o.CRLFile)
	if err != nil {
		return fmt.Errorf("read revocation list: %w", err)
	}
	crl, err := x509.ParseRevocationList(der)
	if err != nil {
		return fmt.Errorf("parse revocation list %s: %w", o.CRLFile, err)
	}
	for _, c := range certs {
		for _, revoked := range crl.RevokedCertificateEntries {
			if c.SerialNumber.Cmp(revoked.SerialNumber) == 0 {
				return fmt.Errorf("%w: %s", errRevoked, c.SerialNumber)
			}
		}
	}
	return nil
}

// CheckSAN rejects a certificate whose subject alternative names do not include the remote address. A certificate
// without such names passes. As in etcd, the check does not apply to client URLs.
func CheckSAN(ctx context.Context, cert *x509.Certificate, remote net.Addr) error {
	if len(cert.IPAddresses) == 0 && len(cert.DNSNames) == 0 {
		return nil
	}
	host, _, err := net.SplitHostPort(remote.String())
	if err != nil {
		return nil // a Unix socket has no host to compare
	}
	if len(cert.IPAddresses) > 0 {
		if err := cert.VerifyHostname(host); err == nil || len(cert.DNSNames) == 0 {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, sanLookupTimeout)
	defer cancel()
	for _, name := range cert.DNSNames {
		addrs, err := net.DefaultResolver.LookupHost(ctx, name)
		if err == nil && slices.Contains(addrs, host) {
			return nil
		}
	}
	names, err := net.DefaultResolver.LookupAddr(ctx, host)
	if err == nil {
		for _, name := range names {
			if cert.VerifyHostname(strings.TrimSuffix(name, ".")) == nil {
				return nil
			}
		}
	}
	return fmt.Errorf("tls: %q does not match any of DNSNames %q", host, cert.DNSNames)
}

// VerifySAN returns a copy of base that applies CheckSAN to client certificates.
func VerifySAN(ctx context.Context, base *tls.Config) *tls.Config {
	outer := base.Clone()
	outer.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		inner := base.Clone()
		inner.VerifyConnection = func(st tls.ConnectionState) error {
			if base.VerifyConnection != nil {
				if err := base.VerifyConnection(st); err != nil {
					return err
				}
			}
			if len(st.PeerCertificates) == 0 {
				return nil
			}
			return CheckSAN(ctx, st.PeerCertificates[0], hello.Conn.RemoteAddr())
		}
		return inner, nil
	}
	return outer
}
