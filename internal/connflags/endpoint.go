package connflags

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"sluice/internal/text"
)

const (
	probeTimeout  = 2 * time.Second
	probeBytesMax = 1 << 20
	usualPeerPort = "2380"
)

// NoPort explains an endpoint without a port.
const NoPort = "the endpoint has no port; the usual client port is 2379"

// ParseEndpoint returns the scheme and host of an endpoint. Without a scheme, it uses https if secure is set.
func ParseEndpoint(endpoint string, secure bool) (*url.URL, error) {
	full := strings.TrimSpace(endpoint)
	switch {
	case strings.Contains(full, "://"):
	case secure:
		full = "https://" + full
	default:
		full = "http://" + full
	}
	u, err := url.Parse(full)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("endpoint %q is not a URL such as https://host:2379", endpoint)
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

// Probe asks an endpoint what it is. It sends no password or token, and follows no redirect.
type Probe struct {
	URL  *url.URL
	TLS  *tls.Config                                                          // may be nil
	Dial func(ctx context.Context, network, address string) (net.Conn, error) // may be nil
}

// Explain returns err, the failure of a request to the endpoint, with its cause if that is a common mistake.
func (p Probe) Explain(ctx context.Context, err error) error {
	if p.URL.Port() == "" {
		return fmt.Errorf("%w; %s", err, NoPort)
	}
	if cause := p.Mistake(ctx); cause != "" {
		return fmt.Errorf("%w; %s", err, cause)
	}
	return err
}

// Mistake says why the endpoint cannot be used as a client URL, or returns "" if it finds no reason.
func (p Probe) Mistake(ctx context.Context) string {
	if ctx.Err() != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	status, body, err := p.get(ctx, "/members")
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" || ctx.Err() != nil {
		return ""
	}
	if err == nil && status != http.StatusBadRequest { // net/http's response to plain HTTP on a TLS port
		return p.otherPort(ctx, body)
	}
	cause := p.otherSecurity(ctx, err)
	if cause != "" && p.URL.Port() == usualPeerPort {
		cause += "; but " + usualPeerPort + " is usually the peer port, and 2379 the client port"
	}
	return cause
}

// otherPort recognizes a member's other listeners. members is the response to /members, which only peers are served.
func (p Probe) otherPort(ctx context.Context, members []byte) string {
	var listed []struct{ PeerURLs, ClientURLs []string }
	if json.Unmarshal(members, &listed) == nil && len(listed) > 0 && len(listed[0].PeerURLs) > 0 {
		for _, m := range listed {
			if slices.Contains(m.PeerURLs, p.URL.String()) && len(m.ClientURLs) > 0 {
				return "this is a peer port: use the member's client URL, " + text.Printable(m.ClientURLs[0])
			}
		}
		return "this is a peer port: use a client URL, usually on port 2379"
	}
	if status, _, _ := p.get(ctx, "/version"); status != http.StatusNotFound {
		return ""
	}
	if _, health, _ := p.get(ctx, "/health"); strings.HasPrefix(string(health), `{"health"`) {
		return "this is a metrics port: use a client URL, usually on port 2379"
	}
	return ""
}

// servesGRPC reports whether a gRPC server responds over HTTP/2, with p's scheme and certificates.
func (p Probe) servesGRPC(ctx context.Context) bool {
	var protocols http.Protocols
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	response, err := p.roundTrip(ctx, "/version", &protocols)
	if err != nil {
		return false
	}
	_ = response.Body.Close() // only the header matters
	return strings.HasPrefix(response.Header.Get("Content-Type"), "application/grpc")
}

// otherSecurity recognizes the wrong scheme, missing certificates and a port without HTTP. err is the failure of a
// request.
func (p Probe) otherSecurity(ctx context.Context, err error) string {
	const onlyGRPC = "this port serves only gRPC: use a URL from the member's --listen-client-http-urls"
	if p.URL.Scheme == "http" {
		secure := p
		secure.URL = &url.URL{Scheme: "https", Host: p.URL.Host}
		_, _, err = secure.get(ctx, "/version")
		_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
		switch {
		case err == nil || unverified || alert(err) || secure.servesGRPC(ctx):
			return "this port expects TLS: use " + secure.URL.String()
		case p.servesGRPC(ctx):
			return onlyGRPC
		}
		return ""
	}
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		if p.TLS != nil && p.TLS.RootCAs != nil {
			return "the CA in --cacert or ETCDCTL_CACERT has not signed this certificate: " +
				"it may belong to a peer port or another cluster"
		}
		return "name the CA of the member's certificate with --cacert or ETCDCTL_CACERT"
	}
	if p.ServesPlainHTTP(ctx) {
		return "this port does not use TLS: use http://" + p.URL.Host
	}
	if p.servesGRPC(ctx) {
		return onlyGRPC
	}
	if p.asksForCertificate(ctx) {
		return "the member needs a client certificate that it trusts: check --cert and --key, or ETCDCTL_CERT and " +
			"ETCDCTL_KEY"
	}
	return ""
}

// alert reports whether the server has ended a TLS handshake.
func alert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

// asksForCertificate does not rely on the server's alert, which a reset of the connection can overtake.
func (p Probe) asksForCertificate(ctx context.Context) bool {
	asked := errors.New("asked for a certificate")
	p.TLS = p.TLS.Clone()
	if p.TLS == nil {
		p.TLS = new(tls.Config)
	}
	p.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return nil, asked }
	_, _, err := p.get(ctx, "/version")
	return errors.Is(err, asked)
}

// ServesPlainHTTP reports whether the endpoint's port responds without TLS, whatever its scheme says.
func (p Probe) ServesPlainHTTP(ctx context.Context) bool { return p.serves(ctx, "http") }

// ServesTLS reports whether the endpoint's port responds over TLS with p's certificates, whatever its scheme says.
func (p Probe) ServesTLS(ctx context.Context) bool { return p.serves(ctx, "https") }

func (p Probe) serves(ctx context.Context, scheme string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	p.URL = &url.URL{Scheme: scheme, Host: p.URL.Host}
	status, _, err := p.get(ctx, "/version")
	return err == nil && status != http.StatusBadRequest
}

func (p Probe) get(ctx context.Context, path string) (status int, body []byte, err error) {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	response, err := p.roundTrip(ctx, path, &protocols)
	if err != nil {
		return 0, nil, err
	}
	body, err = io.ReadAll(io.LimitReader(response.Body, probeBytesMax))
	return response.StatusCode, body, errors.Join(err, response.Body.Close())
}

// roundTrip sends a GET on a connection of its own.
func (p Probe) roundTrip(ctx context.Context, path string, protocols *http.Protocols) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.URL.String()+path, nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{
		TLSClientConfig: p.TLS.Clone(), DialContext: p.Dial, DisableKeepAlives: true, Protocols: protocols,
	}
	if transport.TLSClientConfig != nil {
		transport.TLSClientConfig.NextProtos = nil // the transport sets them
	}
	return transport.RoundTrip(request)
}
