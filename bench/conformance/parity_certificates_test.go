package conformance

import (
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/bench/process"
	"sluice/runtime/longtest"
)

// tlsFlagSets returns combinations of TLS options. Each option applies to the client and the peer side, if it exists
// for both. Allowed common names and host names are not combined, because etcd does not start with both.
func tlsFlagSets() []string {
	return longtest.Pick([]string{"ca"}, []string{
		"ca", "cn", "host", "ca+auth+crl+separate", "ca+auth+cn+skip", "ca+auth+crl+cn+auto",
	})
}

// certificateKinds is a CA's files, and one certificate of every kind.
type certificateKinds struct {
	dir   string
	kinds map[string]*tls.Certificate
}

// newCertificateKinds issues the certificates. Those with DNS names also have the loopback address, so that no member
// looks a name up. The tests of server/internal/tlsconfig compare the lookups.
func newCertificateKinds(t *testing.T) *certificateKinds {
	ca := process.NewCA(t, "ca")
	server, dialer := ca.Issue(t, ""), ca.Issue(t, "dialer")
	revoked := ca.Issue(t, "root")
	k := &certificateKinds{dir: t.TempDir(), kinds: map[string]*tls.Certificate{
		"none": {}, "revoked": &revoked.Certificate, "untrusted": &process.NewCA(t, "other").Issue(t, "root").Certificate,
	}}
	for name, content := range map[string][]byte{
		"ca": ca.CertPEM, "crl": ca.Revoke(t, revoked), "cert": server.CertPEM, "key": server.KeyPEM,
		"dialer-cert": dialer.CertPEM, "dialer-key": dialer.KeyPEM,
	} {
		noError(t, os.WriteFile(filepath.Join(k.dir, name), content, 0o600))
	}
	usage := func(u x509.ExtKeyUsage) func(*x509.Certificate) {
		return func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{u} }
	}
	named := func(name string) func(*x509.Certificate) {
		return func(c *x509.Certificate) { c.DNSNames = []string{name} }
	}
	for name, change := range map[string]func(*x509.Certificate){
		"root":           func(*x509.Certificate) {},
		"unknown user":   func(c *x509.Certificate) { c.Subject.CommonName = "stranger" },
		"no common name": func(c *x509.Certificate) { c.Subject.CommonName = "" },
		"expired":        func(c *x509.Certificate) { c.NotAfter = c.NotBefore.Add(time.Minute) },
		"no address":     func(c *x509.Certificate) { c.IPAddresses = nil },
		"other address":  func(c *x509.Certificate) { c.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 9)} },
		"allowed name":   named("a.db.test"), "wildcard": named("*.db.test"), "other name": named("b.db.test"),
		"server only": usage(x509.ExtKeyUsageServerAuth), "client only": usage(x509.ExtKeyUsageClientAuth),
	} {
		template := &x509.Certificate{
			Subject:   pkix.Name{CommonName: "root", Organization: []string{"test"}},
			NotBefore: ca.Leaf.NotBefore, NotAfter: ca.Leaf.NotAfter, IPAddresses: server.Leaf.IPAddresses,
		}
		change(template)
		key := server.PrivateKey.(*ecdsa.PrivateKey)
		der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
		noError(t, err)
		k.kinds[name] = &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	}
	return k
}

// flags returns the flags for one side, whose prefix is "--" or "--peer-".
func (k *certificateKinds) flags(prefix string, options []string) []string {
	file := func(flag, name string) string { return prefix + flag + "=" + filepath.Join(k.dir, name) }
	byOption := map[string][]string{
		"ca": {file("trusted-ca-file", "ca")}, "auth": {prefix + "client-cert-auth"}, "auto": {prefix + "auto-tls"},
		"separate": {file("client-cert-file", "dialer-cert"), file("client-key-file", "dialer-key")},
		"crl":      {file("client-crl-file", "crl")}, "host": {"--client-cert-allowed-hostname=a.db.test"},
	}
	if prefix == "--peer-" {
		byOption["crl"] = []string{file("crl-file", "crl")}
		byOption["host"] = []string{"--peer-cert-allowed-hostname=a.db.test"}
		byOption["cn"] = []string{"--peer-cert-allowed-cn=root"}
		byOption["skip"] = []string{"--peer-skip-client-san-verification"}
	}
	var flags []string
	if !slices.Contains(options, "auto") {
		flags = []string{file("cert-file", "cert"), file("key-file", "key")}
	}
	for _, option := range options {
		flags = append(flags, byOption[option]...)
	}
	return flags
}

// tlsMember is a member with TLS ports. Its Client URL is a further, plaintext one for the setup.
type tlsMember struct {
	*process.Daemon
	secure, metrics string
	dialled         *dialledPeer
}

func (k *certificateKinds) start(t *testing.T, d *process.Daemon, options []string) *tlsMember {
	m := &tlsMember{
		Daemon: d, secure: "https://" + process.NeedAddress(t), metrics: "https://" + process.NeedAddress(t),
		dialled: k.listenAsPeer(t),
	}
	d.Peer = strings.Replace(d.Peer, "http://", "https://", 1)
	d.Extra = slices.Concat(d.Extra, k.flags("--", options), k.flags("--peer-", options), []string{
		"--listen-client-urls=" + d.Client + "," + m.secure, "--listen-metrics-urls=" + m.metrics, "--bcrypt-cost=4",
	})
	start(t, d)
	c, ctx := connect(t, d), within(t, time.Minute)
	_, err := c.MemberAddAsLearner(ctx, []string{m.dialled.url})
	noError(t, err)
	enableAuth(ctx, t, c)
	return m
}

// dialledPeer presents every kind of certificate in turn to the member that dials it.
type dialledPeer struct {
	url      string
	mu       sync.Mutex
	verdicts map[string]string // by kind
}

func (k *certificateKinds) listenAsPeer(t *testing.T) *dialledPeer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	p := &dialledPeer{url: "https://" + l.Addr().String(), verdicts: map[string]string{"none": ""}}
	go func() {
		for name, cert := range k.kinds {
			for verdict := ""; name != "none" && verdict == ""; {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				if verdict = present(conn, cert); verdict != "" {
					p.mu.Lock()
					p.verdicts[name] = verdict
					p.mu.Unlock()
				}
			}
		}
	}()
	return p
}

// present returns how the dialling member reacts to cert, or "" if it gave up for another reason.
func present(raw net.Conn, cert *tls.Certificate) string {
	conn := tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{*cert}, ClientAuth: tls.RequestClientCert})
	defer func() { _ = conn.Close() }()
	var alert *net.OpError
	switch err := conn.Handshake(); {
	case err == nil && len(conn.ConnectionState().PeerCertificates) > 0:
		return "accepted by " + conn.ConnectionState().PeerCertificates[0].Subject.CommonName
	case err == nil:
		return "accepted without a certificate"
	case errors.As(err, &alert) && alert.Op == "remote error":
		return "refused"
	}
	return ""
}

func (p *dialledPeer) verdict(kind string) (verdict string, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	verdict, known = p.verdicts[kind]
	return verdict, known
}

// askWith makes one request on a new connection, and returns its HTTP and gRPC status, or "refused".
func askWith(t *testing.T, cert *tls.Certificate, url, contentType, body string) string {
	transport := &http.Transport{ForceAttemptHTTP2: contentType == "application/grpc", TLSClientConfig: &tls.Config{
		InsecureSkipVerify:   true, // the server's verdict is the subject
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil },
	}}
	defer transport.CloseIdleConnections()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(within(t, time.Minute), method, url, strings.NewReader(body))
	noError(t, err)
	req.Header.Set("Content-Type", contentType)
	req.Header.Set("Accept", "*/*")
	req.Header.Set("Te", "trailers")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return "refused"
	}
	defer func() { _ = resp.Body.Close() }()
	content, err := io.ReadAll(resp.Body)
	noError(t, err)
	verdict := fmt.Sprint(resp.StatusCode, " ", resp.Header.Get("Grpc-Status"), resp.Trailer.Get("Grpc-Status"))
	if strings.HasPrefix(string(content), "CommonName") {
		verdict += string(content)
	}
	return strings.TrimSpace(verdict)
}

// verdicts returns what m makes of a kind of certificate, by kind of connection.
func (m *tlsMember) verdicts(t *testing.T, kind string, cert *tls.Certificate) map[string]string {
	get := string(frame(0, encoded(t, &pb.RangeRequest{Key: []byte("k")})))
	const json = "application/json"
	v := map[string]string{
		"gRPC":       askWith(t, cert, m.secure+pathRange, "application/grpc", get),
		"JSON range": askWith(t, cert, m.secure+"/v3/kv/range", json, `{"key":"aw=="}`),
		"JSON login": askWith(t, cert, m.secure+"/v3/auth/authenticate", json, `{"name":"root","password":"r"}`),
		"metrics":    askWith(t, cert, m.metrics+"/livez", json, ""),
		"peer":       askWith(t, cert, m.Peer+"/version", json, ""),
	}
	awaitSuccess(t, func(context.Context) error {
		var known bool
		if v["dialled peer"], known = m.dialled.verdict(kind); !known {
			return fmt.Errorf("%s does not dial its peer", m.Program)
		}
		return nil
	})
	return v
}

var timestamp = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:Z+-]+`)

// peerRejections returns the distinct levels and errors with which m has logged rejected peers.
func (m *tlsMember) peerRejections() []string {
	found := map[string]bool{}
	for _, line := range logLines(m.Log(), "rejected connection on peer endpoint") {
		found[line["level"]+" "+timestamp.ReplaceAllString(line["error"], "TIME")] = true
	}
	return slices.Sorted(maps.Keys(found))
}

func TestTLSFlagsAdmitTheSameCertificatesAsEtcd(t *testing.T) {
	t.Parallel()
	k := newCertificateKinds(t)
	for _, set := range tlsFlagSets() {
		t.Run("flags="+set, func(t *testing.T) {
			t.Parallel()
			k.compare(t, strings.Split(set, "+"))
		})
	}
}

func (k *certificateKinds) compare(t *testing.T, options []string) {
	has := func(option string) bool { return slices.Contains(options, option) }
	// An intended difference: generated certificates turn off no check, so Sluice admits whom etcd admits with
	// certificate files. See docs/differences.md.
	reference := options
	keepsChecks := has("auto") && slices.ContainsFunc([]string{"ca", "auth", "crl", "cn", "host"}, has)
	if keepsChecks {
		reference = slices.DeleteFunc(slices.Clone(options), func(option string) bool { return option == "auto" })
	}
	// Another: allowed names without a CA close a port, while etcd ignores them.
	var closed []string
	switch {
	case has("ca") || has("auth"):
	case has("host"):
		closed = []string{"gRPC", "JSON range", "JSON login", "metrics", "peer"}
	case has("cn"):
		closed = []string{"peer"}
	}
	ref, got := k.start(t, etcd(t), reference), k.start(t, sluice(t), options)
	for kind, cert := range k.kinds {
		want, have := ref.verdicts(t, kind, cert), got.verdicts(t, kind, cert)
		for _, port := range closed {
			want[port] = "refused"
		}
		if keepsChecks {
			delete(want, "dialled peer") // the reference dials with another certificate, and verifies the peer's
		}
		for port := range want {
			// An intended difference: with allowed host names, etcd's JSON gateway can fail to connect to etcd.
			gatewayDown := has("host") && want[port] == "503" && have[port] != "refused"
			if want[port] != have[port] && !gatewayDown {
				t.Errorf("%s, certificate %q: etcd %q, sluice %q", port, kind, want[port], have[port])
			}
		}
		isRoot := want["gRPC"] == "200 0"
		for _, path := range []string{"/admin/settings", "/pipeline.json"} {
			if verdict := askWith(t, cert, got.secure+path, "", ""); (verdict == "200") != isRoot {
				t.Errorf("%s, certificate %q: %q, but gRPC in etcd: %q", path, kind, verdict, want["gRPC"])
			}
		}
	}
	if has("auto") || closed != nil || t.Failed() { // with generated certificates, etcd logs no rejections
		return
	}
	expectNoDifferences(t, func() []string {
		if want, have := ref.peerRejections(), got.peerRejections(); !slices.Equal(want, have) {
			return []string{fmt.Sprintf("rejected peers\netcd:   %q\nsluice: %q", want, have)}
		}
		return nil
	})
}
