package otlp

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/resolver"

	"sluice/internal/keyfile"
)

const (
	defaultGRPCAddress = "localhost:4317"
	defaultHTTPAddress = "localhost:4318"
	tracesPath         = "/v1/traces"
	// defaultTimeout bounds one export, including its retries.
	defaultTimeout = 10 * time.Second
)

// destination says where and how spans are sent. It combines a Config with the environment.
type destination struct {
	http    bool
	address string      // a URL for HTTP, a target for gRPC; it holds no credentials
	tls     *tls.Config // nil for plaintext
	files   TLSFiles
	headers map[string]string
	gzip    bool
	timeout time.Duration
}

func newDestination(cfg Config) (destination, error) {
	env := newEnvironment(cfg)
	to, err := chooseEndpoint(cfg, env)
	if err != nil {
		return destination{}, err
	}
	d := destination{http: cfg.HTTP, address: to.target, headers: cfg.Headers, timeout: defaultTimeout}
	d.tls, d.files = chooseTLS(cfg.TLS, to.scheme, env)
	if d.http {
		u := url.URL{Scheme: "http", Host: to.target, Path: to.path}
		if d.tls != nil {
			u.Scheme = "https"
		}
		d.address = u.String()
	}
	if len(d.headers) == 0 {
		d.headers = env.headers()
	}
	switch name, value := env.exporter("COMPRESSION"); strings.ToLower(value) {
	case "gzip":
		d.gzip = true
	case "", "none":
	default:
		env.ignore(name, fmt.Sprintf("%q is not gzip or none", value))
	}
	if name, value := env.exporter("TIMEOUT"); value != "" {
		if ms, err := strconv.ParseInt(value, 10, 32); err == nil && ms > 0 {
			d.timeout = time.Duration(ms) * time.Millisecond
		} else {
			env.ignore(name, fmt.Sprintf("%q is not a positive number of milliseconds", value))
		}
	}
	return d, nil
}

// endpoint is a parsed collector address.
type endpoint struct {
	scheme      string // "http", "https", or empty if the address leaves the choice of TLS open
	target      string // host and port, or a gRPC target
	path        string
	credentials bool // the address had a user name, a password or a query, which are not sent
}

// chooseEndpoint takes the configured address, or else the one in the environment, or else the default.
func chooseEndpoint(cfg Config, env environment) (endpoint, error) {
	name, value := env.exporter("ENDPOINT")
	fromEnv := cfg.Address == "" && value != ""
	fallback := defaultGRPCAddress
	if cfg.HTTP {
		fallback = defaultHTTPAddress
	}
	to, err := parseEndpoint(cmp.Or(cfg.Address, value, fallback), cfg.HTTP)
	switch {
	case err != nil && !fromEnv:
		return endpoint{}, fmt.Errorf("invalid collector address: %w", err)
	case err != nil:
		env.ignore(name, err.Error())
		return endpoint{target: fallback, path: tracesPath}, nil
	case fromEnv && strings.Contains(name, "TRACES"): // the specification says to use this URL unchanged
		to.path = cmp.Or(to.path, "/")
	case fromEnv || to.path == "" || to.path == "/":
		to.path = strings.TrimSuffix(to.path, "/") + tracesPath
	}
	if to.credentials {
		env.log.Warn("ignoring the user name, password and query in the collector address; use headers instead")
	}
	return to, nil
}

// parseEndpoint parses host:port, a URL or a gRPC target. Its errors do not quote the address, which may hold a secret.
func parseEndpoint(address string, http bool) (endpoint, error) {
	scheme, _, isURL := strings.Cut(address, "://")
	if !http && (!isURL || resolver.Get(scheme) != nil) { // such as dns:///host:port or unix:///path
		return endpoint{target: address}, nil
	}
	if !isURL {
		address = "//" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return endpoint{}, errors.New("expected host:port or an http or https URL")
	}
	to := endpoint{target: u.Host, path: u.Path, credentials: u.User != nil || u.RawQuery != ""}
	if u.Scheme == "http" || u.Scheme == "https" {
		to.scheme = u.Scheme
	}
	return to, nil
}

// chooseTLS returns the TLS configuration, or nil for plaintext. A configured one comes first, then the scheme of the
// address, then the INSECURE variable. Without any of these, certificates in the environment turn TLS on.
func chooseTLS(configured *tls.Config, scheme string, env environment) (_ *tls.Config, used TLSFiles) {
	caName, caFile := env.exporter("CERTIFICATE")
	certName, certFile := env.exporter("CLIENT_CERTIFICATE")
	keyName, keyFile := env.exporter("CLIENT_KEY")
	secure := caFile != "" || certFile != "" || keyFile != ""
	switch name, value := env.exporter("INSECURE"); {
	case configured != nil:
		secure = true
	case scheme != "":
		secure = scheme == "https"
	case strings.EqualFold(value, "true"), strings.EqualFold(value, "false"):
		secure = strings.EqualFold(value, "false")
	case value != "":
		env.ignore(name, fmt.Sprintf("%q is not true or false", value))
	}
	if !secure {
		if name := cmp.Or(caName, certName, keyName); name != "" {
			env.ignore(name, "the connection to the collector does not use TLS")
		}
		return nil, used
	}
	config := cmp.Or(configured.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
	if caFile != "" && config.RootCAs == nil {
		if pool := x509.NewCertPool(); env.usable(caName, keyfile.AddCAs(pool, caFile)) {
			config.RootCAs, used.CA = pool, caFile
		}
	}
	if (certFile != "" || keyFile != "") && len(config.Certificates) == 0 && config.GetClientCertificate == nil {
		if certFile == "" || keyFile == "" {
			env.ignore(cmp.Or(certName, keyName), "the client certificate and its key must be set together")
		} else if pair, err := keyfile.ReadKeyPair(certFile, keyFile); env.usable(certName, err) {
			config.Certificates = []tls.Certificate{pair}
			used.Cert, used.Key = certFile, keyFile
		}
	}
	return config, used
}

// usable reports whether the file that a variable names has given a result, and warns of err.
func (e environment) usable(name string, err error) bool {
	if keyfile.Fatal(err) {
		e.ignore(name, err.Error())
		return false
	}
	if err != nil {
		e.log.Warn("ignoring a part of the file in an OpenTelemetry environment variable",
			zap.String("name", name), zap.Error(err))
	}
	return true
}

// errorBytesMax bounds the text of an export error in the log.
const errorBytesMax = 1024

// errorText returns an export error without the header values, which a collector may quote in its response.
func (d *destination) errorText(err error) string {
	var secrets []string
	for _, value := range d.headers {
		secrets = append(secrets, value)
		if _, token, ok := strings.Cut(value, " "); ok { // "Bearer TOKEN"
			secrets = append(secrets, token)
		}
	}
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	text := err.Error()
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "***")
		}
	}
	return text[:min(len(text), errorBytesMax)]
}
