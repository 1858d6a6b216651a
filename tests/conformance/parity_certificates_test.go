//go:build integration || long

package conformance

import (
	"cmp"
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
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

// tlsOptions are the TLS flags of one side, by the names that certificateKinds.flags knows.
type tlsOptions []string

func (o tlsOptions) has(anyOf ...string) bool {
	return slices.ContainsFunc(anyOf, func(option string) bool { return slices.Contains(o, option) })
}

func (o tlsOptions) without(option string) tlsOptions {
	return slices.DeleteFunc(slices.Clone(o), func(other string) bool { return other == option })
}

// tlsCombinations returns every subset of options. Allowed common names and host names are not combined, because etcd
// does not start with both.
func tlsCombinations(options ...string) []tlsOptions {
	all := []tlsOptions{nil}
	for _, option := range options {
		for _, o := range all {
			all = append(all, append(slices.Clone(o), option))
		}
	}
	return slices.DeleteFunc(all, func(o tlsOptions) bool { return o.has("cn") && o.has("host") })
}

// tlsFlagSet is the configuration of one member.
type tlsFlagSet struct{ client, peer tlsOptions }

// tlsFlagSets returns, in the long form, every combination of peer flags and every combination of client flags. The
// two sides are independent, so a set tests one of each.
func tlsFlagSets() (sets []tlsFlagSet) {
	if !longtest.Enabled() {
		return []tlsFlagSet{
			{tlsOptions{"ca", "auth", "crl"}, tlsOptions{"ca", "cn", "separate"}},
			{tlsOptions{"ca", "auto"}, tlsOptions{"auth", "auto"}},
			{tlsOptions{"host"}, tlsOptions{"ca", "crl", "skip"}},
		}
	}
	clients := tlsCombinations("ca", "auth", "crl", "auto", "separate", "host")
	for _, peer := range tlsCombinations("ca", "auth", "crl", "auto", "separate", "host", "cn", "skip") {
		sets = append(sets, tlsFlagSet{peer: peer})
	}
	for i, client := range clients {
		sets[len(sets)-1-i*len(sets)/len(clients)].client = client // backwards, so that the two sides differ
	}
	return sets
}

// certificateKinds is a CA's files, and one certificate of every kind.
type certificateKinds struct {
	dir   string
	kinds map[string]*tls.Certificate
}

// newCertificateKinds issues the certificates. Those with DNS names also have the loopback address, so that no member
// looks a name up. The tests of server/conn/tlsconfig compare the lookups.
func newCertificateKinds(t *testing.T) *certificateKinds {
	ca, system := pki.NewCA(t, "ca"), pki.NewCA(t, "system")
	server, dialer := ca.Issue(t, ""), ca.Issue(t, "dialer")
	revoked, generated := ca.Issue(t, "root"), pki.NewCA(t, "generated")
	k := &certificateKinds{dir: t.TempDir(), kinds: map[string]*tls.Certificate{
		"none": {}, "revoked": &revoked.Certificate, "system CA": &system.Issue(t, "root").Certificate,
	}}
	for name, content := range map[string][]byte{
		"ca": ca.CertPEM, "crl": ca.Revoke(t, revoked), "cert": server.CertPEM, "key": server.KeyPEM,
		"dialer-cert": dialer.CertPEM, "dialer-key": dialer.KeyPEM, "system-ca": system.CertPEM,
		"generated-cert": generated.CertPEM, "generated-key": generated.KeyPEM,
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
func (k *certificateKinds) flags(prefix string, options tlsOptions) []string {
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
	if !options.has("auto") {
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
	anonymous       map[string]string // the verdicts of requests for which the member asked for no certificate
}

func (k *certificateKinds) describe(t *testing.T, d *process.Daemon, set tlsFlagSet) *tlsMember {
	m := &tlsMember{
		Daemon: d, secure: "https://" + need.Address(t), metrics: "https://" + need.Address(t),
		dialled: k.listenAsPeer(t), anonymous: map[string]string{},
	}
	d.Peer = strings.Replace(d.Peer, "http://", "https://", 1)
	d.Env = []string{"SSL_CERT_FILE=" + filepath.Join(k.dir, "system-ca"), "SSL_CERT_DIR=" + t.TempDir(), "GOMAXPROCS=1"}
	d.Extra = slices.Concat(d.Extra, k.flags("--", set.client), k.flags("--peer-", set.peer), []string{
		"--listen-client-urls=" + d.Client + "," + m.secure, "--listen-metrics-urls=" + m.metrics, "--bcrypt-cost=4",
		"--heartbeat-interval=20", "--election-timeout=100", "--unsafe-no-fsync",
	})
	return m
}

// run starts m, gives it a peer to dial and enables authentication.
func (k *certificateKinds) run(t *testing.T, m *tlsMember) {
	// Auto TLS reuses these. The P-521 keys that it would generate make handshakes many times slower.
	for _, side := range []string{"client", "peer"} {
		dir := filepath.Join(m.Dir, "fixtures", side)
		noError(t, os.MkdirAll(dir, 0o700))
		noError(t, os.Symlink(filepath.Join(k.dir, "generated-cert"), filepath.Join(dir, "cert.pem")))
		noError(t, os.Symlink(filepath.Join(k.dir, "generated-key"), filepath.Join(dir, "key.pem")))
	}
	start(t, m.Daemon)
	c, ctx := connect(t, m.Daemon), within(t, time.Minute)
	noError(t, errorOf(c.MemberAddAsLearner(ctx, []string{m.dialled.url})))
	enableAuth(ctx, t, c)
}

var flagsToRemove = regexp.MustCompile(`as etcd does with these settings, remove ([a-z, -]+)`)

// followRemedy starts m as a member that has only TLS URLs and needs its peers. It expects m to exit before its first
// write, and removes the flags that it names.
func (m *tlsMember) followRemedy(t *testing.T) {
	t.Cleanup(m.Kill)
	flags := m.Extra
	onlySecure := "--listen-client-urls=" + m.secure + "," + m.secure // a single known URL would not replace the list
	m.Extra = append(slices.Clone(flags), "--initial-cluster-state=existing", onlySecure)
	err := m.Start(t.Context())
	m.Extra = flags
	if err == nil || !flagsToRemove.MatchString(m.Log()) {
		t.Fatalf("sluice has not stopped with a remedy: %v", err)
	}
	if _, err := os.Stat(m.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("sluice has created its data directory: %v", err)
	}
	for _, match := range flagsToRemove.FindAllStringSubmatch(m.Log(), -1) {
		m.Extra = slices.DeleteFunc(m.Extra, func(flag string) bool {
			name, _, _ := strings.Cut(flag, "=")
			return slices.Contains(strings.Split(match[1], ", "), name)
		})
	}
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
				verdict = present(conn, cert)
				if verdict != "" {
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

// tlsCaller sends requests with one certificate.
type tlsCaller struct {
	http1, http2 *http.Transport
	asked        sync.Map // the addresses that have asked for the certificate
}

func newTLSCaller(cert *tls.Certificate) *tlsCaller {
	c := &tlsCaller{}
	transport := func(protocol string) *http.Transport {
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			return (&tls.Dialer{Config: &tls.Config{
				InsecureSkipVerify: true, // the server's verdict is the subject
				NextProtos:         []string{protocol}, CurvePreferences: []tls.CurveID{tls.X25519},
				GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
					c.asked.Store(address, true)
					return cert, nil
				},
			}}).DialContext(ctx, network, address)
		}
		return &http.Transport{ForceAttemptHTTP2: protocol == "h2", DialTLSContext: dial}
	}
	c.http1, c.http2 = transport("http/1.1"), transport("h2")
	return c
}

func (c *tlsCaller) close() {
	c.http1.CloseIdleConnections()
	c.http2.CloseIdleConnections()
}

// ask makes one request, and returns its HTTP and gRPC status, or "refused".
func (c *tlsCaller) ask(t *testing.T, url, body string) string {
	transport, contentType := c.http1, "application/json"
	if strings.HasSuffix(url, pathRange) {
		transport, contentType = c.http2, "application/grpc"
	}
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
	c := newTLSCaller(cert)
	defer c.close()
	v := maps.Clone(m.anonymous) // every certificate would get these
	for _, r := range []struct{ name, origin, path, body string }{
		{"gRPC", m.secure, pathRange, string(frame(0, encoded(t, &pb.RangeRequest{Key: []byte("k")})))},
		{"JSON range", m.secure, "/v3/kv/range", `{"key":"aw=="}`},
		{"JSON login", m.secure, "/v3/auth/authenticate", `{"name":"root","password":"r"}`},
		{"admin", m.secure, "/admin/settings", ""}, {"pipeline", m.secure, "/pipeline.json", ""},
		{"metrics", m.metrics, "/livez", ""}, {"peer", m.Peer, "/version", ""},
	} {
		if r.origin == m.secure && v["JSON range"] == "refused" { // the same handshake would fail again
			v[r.name] = cmp.Or(v[r.name], "refused")
		}
		if v[r.name] != "" {
			continue
		}
		v[r.name] = c.ask(t, r.origin+r.path, r.body)
		if _, asked := c.asked.Load(strings.TrimPrefix(r.origin, "https://")); !asked {
			m.anonymous[r.name] = v[r.name]
		}
	}
	awaitSuccess(t, func(context.Context) error {
		var known bool
		v["dialled peer"], known = m.dialled.verdict(kind)
		if !known {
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
	// A set mostly waits for its members to redial, so more sets run at once than t.Parallel would allow.
	slots := make(chan struct{}, 8)
	var running sync.WaitGroup
	for _, set := range tlsFlagSets() {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			name := "client=" + strings.Join(set.client, "+") + ",peer=" + strings.Join(set.peer, "+")
			t.Run(name, func(t *testing.T) { k.compare(t, set) })
		})
	}
	running.Wait()
}

// admitsNobody reports whether a side has checks that no certificate can pass. etcd ignores them.
func (s tlsFlagSet) admitsNobody() bool {
	lacksCA := func(o tlsOptions) bool { return o.has("cn", "host") && !o.has("ca", "auth") }
	return lacksCA(s.client) || s.client.has("auto") && s.client.has("auth") && !s.client.has("ca") ||
		lacksCA(s.peer) || s.peer.has("auto") && s.peer.has("ca", "auth", "cn", "host")
}

// excuses reports whether docs/differences.md allows the verdicts of etcd and Sluice to differ.
func (s tlsFlagSet) excuses(connection, want, have string) bool {
	switch connection {
	case "JSON range", "JSON login": // etcd's gateway is a client that can fail etcd's own checks
		return want == "503" && have != "refused" && (s.client.has("host") || !s.client.has("ca"))
	case "dialled peer":
		if s.peer.has("auto") { // the dialling certificate stays in use
			return s.peer.has("separate") && want == "accepted by generated" && have == "accepted by dialer"
		}
		return s.peer.has("host") && !s.peer.has("ca", "auth") // the remedy has removed the allowed names
	}
	return false
}

func (k *certificateKinds) compare(t *testing.T, set tlsFlagSet) {
	// With a generated certificate, the clients' CA stays in force, as it does in etcd with certificate files.
	reference, enforcesCA := set, set.client.has("auto") && set.client.has("ca")
	if enforcesCA {
		reference.client = set.client.without("auto")
	}
	ref, got := k.describe(t, etcd(t), reference), k.describe(t, sluice(t), set)
	if set.admitsNobody() {
		got.followRemedy(t)
	}
	k.run(t, got)
	k.run(t, ref)
	testkit.AwaitLog(t, got.Daemon, readyLine)
	if warned := strings.Contains(got.Log(), "etcd ignores that CA"); warned != enforcesCA {
		t.Errorf("warning about the clients' CA: %v, want %v", warned, enforcesCA)
	}
	for kind, cert := range k.kinds {
		want, have := ref.verdicts(t, kind, cert), got.verdicts(t, kind, cert)
		for connection := range want {
			same := want[connection] == have[connection]
			if connection == "admin" || connection == "pipeline" { // not in etcd; open to whom gRPC takes for root
				want[connection] = "gRPC " + want["gRPC"]
				same = (have[connection] == "200") == (want["gRPC"] == "200 0")
			}
			if connection == "pipeline" && have[connection] == "404" { // the program was built without the diagnosis
				same = true
			}
			if connection == "dialled peer" && kind == "revoked" && set.peer.has("crl") { // etcd dials it all the same
				same = have[connection] == "refused"
			}
			if !same && !set.excuses(connection, want[connection], have[connection]) {
				t.Errorf("%s, certificate %q: etcd %q, sluice %q", connection, kind, want[connection], have[connection])
			}
		}
	}
	if t.Failed() {
		return
	}
	expectNoDifferences(t, func() []string {
		if want, have := ref.peerRejections(), got.peerRejections(); !slices.Equal(want, have) {
			return []string{fmt.Sprintf("rejected peers\netcd:   %q\nsluice: %q", want, have)}
		}
		return nil
	})
}
