package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"sluice/internal/sockets"
	"sluice/server/config"
	"sluice/server/conn/tlsconfig"
	"sluice/server/conn/transport"
)

// clients is how clients reach the proxy, as the flags say.
type clients struct {
	listen    string
	monitor   string // URL of a second address, for HTTP only; may be empty
	cert, key string
	ca        string
	revoked   string
	auto      bool // the certificate is generated, in dataDir
	years     uint // for which it is valid
	dataDir   string
	suites    []string
	low, high string // versions of TLS
}

func (c *clients) addFlags(fs *pflag.FlagSet) {
	fs.StringVar(&c.listen, "listen-addr", "127.0.0.1:23790", "address to listen on")
	fs.StringVar(&c.monitor, "metrics-addr", "", "URL of a second address for /metrics and /health")
	fs.StringVar(&c.cert, "cert-file", "", "server certificate file")
	fs.StringVar(&c.key, "key-file", "", "key of --cert-file")
	fs.StringVar(&c.ca, "trusted-ca-file", "", "CA file for verifying clients; makes client certificates mandatory")
	fs.StringVar(&c.revoked, "client-crl-file", "", "list of revoked client certificates")
	fs.BoolVar(&c.auto, "auto-tls", false, "serve clients with a generated certificate")
	fs.UintVar(&c.years, "self-signed-cert-validity", 1, "years for which a generated certificate is valid")
	fs.StringVar(&c.dataDir, "data-dir", "default.proxy", "directory of the generated certificate")
	fs.StringSliceVar(&c.suites, "listen-cipher-suites", nil, "cipher suites for clients; empty uses Go's defaults")
	fs.StringVar(&c.low, "tls-min-version", "TLS1.2", "minimum TLS version for clients: TLS1.2 or TLS1.3")
	fs.StringVar(&c.high, "tls-max-version", "", "maximum TLS version for clients; empty uses Go's default")
}

// tlsOptions checks the flags that need no file.
func (c *clients) tlsOptions() (o tlsconfig.Options, err error) {
	if o.MinVersion, err = config.TLSVersion(c.low); err != nil {
		return o, fmt.Errorf("tls-min-version is invalid: %w", err)
	}
	if o.MaxVersion, err = config.TLSVersion(c.high); err != nil {
		return o, fmt.Errorf("tls-max-version is invalid: %w", err)
	}
	if o.MaxVersion != 0 && o.MinVersion > o.MaxVersion {
		return o, fmt.Errorf("min version (%s) is greater than max version (%s)", c.low, c.high)
	}
	if o.CipherSuites, err = (&config.Config{CipherSuites: c.suites}).Suites(); err != nil {
		return o, err
	}
	if o.MinVersion == tls.VersionTLS13 && len(o.CipherSuites) > 0 {
		return o, errors.New("cipher suites cannot be configured when only TLS1.3 is enabled")
	}
	return o, nil
}

// tls is nil in plaintext. A generated certificate stands in the flags afterwards.
func (c *clients) tls(files *tlsconfig.Set, host Host, log *zap.Logger) (*tls.Config, error) {
	o, err := c.tlsOptions()
	if err != nil {
		return nil, err
	}
	if err := checkPair(c.cert, c.key); err != nil {
		return nil, err
	}
	if c.auto && c.cert == "" {
		const year = 365 * 24 * time.Hour
		dir := filepath.Join(c.dataDir, "fixtures", "proxy")
		valid := time.Duration(c.years) * year
		if c.cert, c.key, err = host.Certificate(dir, []string{c.listen}, time.Now(), valid, log); err != nil {
			return nil, err
		}
		if err := files.Renew(c.cert, c.key, func() error {
			_, _, err := host.Certificate(dir, []string{c.listen}, time.Now(), valid, log)
			return err
		}); err != nil {
			return nil, err
		}
	}
	if c.cert == "" {
		if c.ca != "" {
			return nil, fmt.Errorf("cannot listen on TLS for %s: KeyFile and CertFile are not presented", c.listen)
		}
		return nil, nil
	}
	log.Info("gRPC proxy server TLS", zap.String("cert", c.cert), zap.String("key", c.key), zap.String("trusted-ca", c.ca),
		zap.String("crl-file", c.revoked))
	o.CertFile, o.KeyFile, o.TrustedCAFile, o.CRLFile = c.cert, c.key, c.ca, c.revoked
	return files.Server(o)
}

// bind opens the addresses. monitor is nil if no flag asks for it.
func (c *clients) bind(
	ctx context.Context, network sockets.Network, secure *tls.Config, log *zap.Logger,
) (l *listener, monitor net.Listener, err error) {
	rejected := transport.LogRejected(log, "client")
	raw, err := sockets.OrSystem(network).Listen(ctx, new(net.ListenConfig), "tcp", c.listen)
	if err != nil {
		return nil, nil, err
	}
	log.Info("listening for gRPC proxy client requests", zap.String("address", c.listen))
	if c.monitor != "" {
		urls, err := config.ParseURLs([]string{c.monitor})
		if err == nil {
			monitor, err = transport.ListenConfig{TLS: secure, Rejected: rejected, Network: network}.Bind(ctx, urls[0])
		}
		if err != nil {
			raw.Close()
			return nil, nil, fmt.Errorf("listen on --metrics-addr %s: %w", c.monitor, err)
		}
		log.Info("gRPC proxy listening for metrics", zap.String("address", c.monitor))
	}
	return newListener(raw, secure, rejected), monitor, nil
}

// selfTLS is how the proxy calls itself, to see whether it can be reached: with its own certificate, and whatever name
// the other side has, for it may stand behind an address that is not in it.
func (c *clients) selfTLS(secure *tls.Config) *tls.Config {
	if secure == nil {
		return nil
	}
	return &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // nothing secret is sent
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return secure.GetCertificate(nil)
		},
	}
}
