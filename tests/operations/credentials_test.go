package operations

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/pki"
)

// replacement is a way to change a file.
type replacement int

const (
	inPlace replacement = iota
	byRename
	bySymlink // as the kubelet updates a mounted secret
)

// secrets is a directory with the files ca, cert and key.
type secrets struct {
	t     *testing.T
	dir   string
	how   replacement
	files map[string][]byte
}

func newSecrets(t *testing.T, how replacement, ca, own *pki.Identity) *secrets {
	s := &secrets{t: t, dir: t.TempDir(), how: how, files: map[string][]byte{}}
	s.trust(ca)
	s.present(own)
	return s
}

func (s *secrets) path(name string) string { return filepath.Join(s.dir, name) }

func (s *secrets) write(name string, content []byte) {
	t := s.t
	t.Helper()
	_, exists := s.files[name]
	s.files[name] = content
	switch s.how {
	case inPlace:
		check(t, os.WriteFile(s.path(name), content, 0o600))
	case byRename:
		check(t, os.WriteFile(s.path("new"), content, 0o600))
		check(t, os.Rename(s.path("new"), s.path(name)))
	case bySymlink:
		version, err := os.MkdirTemp(s.dir, "..version")
		check(t, err)
		for name, content := range s.files {
			check(t, os.WriteFile(filepath.Join(version, name), content, 0o600))
		}
		check(t, os.Symlink(filepath.Base(version), s.path("..new")))
		check(t, os.Rename(s.path("..new"), s.path("..data")))
		if !exists {
			check(t, os.Symlink(filepath.Join("..data", name), s.path(name)))
		}
	}
}

func (s *secrets) trust(cas ...*pki.Identity) {
	var bundle []byte
	for _, ca := range cas {
		bundle = append(bundle, ca.CertPEM...)
	}
	s.write("ca", bundle)
}

func (s *secrets) present(id *pki.Identity) {
	s.write("cert", id.CertPEM)
	s.write("key", id.KeyPEM)
}

func (s *secrets) flags(prefix string) []string {
	return []string{
		prefix + "cert-file=" + s.path("cert"), prefix + "key-file=" + s.path("key"),
		prefix + "trusted-ca-file=" + s.path("ca"),
	}
}

func https(url string) string { return strings.Replace(url, "http:", "https:", 1) }

// secureCluster describes members whose client and peer URLs use the given files.
func secureCluster(t *testing.T, client *tls.Config, files ...*secrets) *process.Cluster {
	c := newCluster(t, slices.Repeat([]string{testkit.Sluice(t)}, len(files))...)
	c.SecurePeers()
	for i, d := range c.Members {
		d.Client, d.TLS = https(d.Client), client
		d.Extra = slices.Concat(d.Extra, files[i].flags("--"), files[i].flags("--peer-"),
			[]string{"--peer-auto-tls=false", "--client-cert-auth", "--peer-client-cert-auth"})
	}
	return c
}

func startDaemon(t *testing.T, d *process.Daemon) {
	t.Helper()
	t.Cleanup(d.Kill)
	check(t, d.Start(t.Context()))
}

// fetch requests a page over a new connection. Any HTTP status shows that the handshake was accepted.
func fetch(ctx context.Context, url string, cfg *tls.Config) (*tls.ConnectionState, string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, "", err
	}
	r, err := (&http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil, "", err
	}
	body, err := io.ReadAll(r.Body)
	return r.TLS, string(body), errors.Join(err, r.Body.Close())
}

// expectHandshakes waits until every URL accepts, or rejects, a new connection.
func expectHandshakes(t *testing.T, accepted bool, cfg *tls.Config, urls ...string) {
	t.Helper()
	for _, url := range urls {
		eventually(t, func(ctx context.Context) error {
			if _, _, err := fetch(ctx, url+"/version", cfg); (err == nil) != accepted || ctx.Err() != nil {
				return fmt.Errorf("%s: got error %v, want accepted = %t", url, err, accepted)
			}
			return nil
		})
	}
}

// expectGauge waits for a credential metric of file.
func expectGauge(t *testing.T, url string, cfg *tls.Config, name, file string, want int64) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		_, page, err := fetch(ctx, url, cfg)
		got := "nothing"
		for lines := bufio.NewScanner(strings.NewReader(page)); lines.Scan(); {
			if rest, ok := strings.CutPrefix(lines.Text(), fmt.Sprintf("sluice_credential_%s{file=%q", name, file)); ok {
				_, got, _ = strings.Cut(rest, "} ")
			}
		}
		if value, bad := strconv.ParseFloat(got, 64); bad != nil || int64(value) != want {
			return errors.Join(err, fmt.Errorf("%s of %s is %s, want %d", name, file, got, want))
		}
		return nil
	})
}

func TestEveryListenerFollowsItsFiles(t *testing.T) {
	t.Parallel()
	oldCA, newCA := pki.NewCA(t, "old"), pki.NewCA(t, "new")
	files := newSecrets(t, bySymlink, oldCA, oldCA.Issue(t, ""))
	files.write("crl", oldCA.Revoke(t))
	resuming := func(id *pki.Identity) *tls.Config {
		cfg := id.TLS(oldCA, newCA)
		cfg.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		return cfg
	}
	oldID, newID, revokedID := oldCA.Issue(t, "a"), newCA.Issue(t, "b"), newCA.Issue(t, "c")
	d := secureCluster(t, oldID.TLS(oldCA), files).Members[0]
	spare := testkit.Member(t, "")
	metrics, proxyMetrics := https(spare.Client), https(spare.Peer)
	crl := "crl-file=" + files.path("crl")
	d.Extra = append(d.Extra, "--listen-metrics-urls="+metrics, "--client-"+crl, "--peer-"+crl)
	startDaemon(t, d)
	proxy, err := d.GRPCProxy(append(files.flags("--"), "--client-"+crl, "--metrics-addr="+proxyMetrics,
		"--cacert="+files.path("ca"), "--cert="+files.path("cert"), "--key="+files.path("key"))...)
	check(t, err)
	proxy.Client, proxy.TLS = https(proxy.Client), d.TLS
	startDaemon(t, proxy)
	urls := []string{d.Client, d.Peer, metrics, proxy.Client, proxyMetrics}

	// sessions returns a client for each URL that has a ticket, and a function that expects them all to be rejected.
	sessions := func(id *pki.Identity) (expectRejected func()) {
		var clients []*tls.Config
		for _, url := range urls {
			cfg := resuming(id)
			expectHandshakes(t, true, cfg, url)
			if st, _, err := fetch(bounded(t), url+"/version", cfg); err != nil || !st.DidResume {
				t.Fatalf("%s did not resume the session: %v", url, err)
			}
			clients = append(clients, cfg)
		}
		return func() {
			for i, url := range urls {
				if _, _, err := fetch(bounded(t), url+"/version", clients[i]); err == nil {
					t.Errorf("%s resumed the session of %q", url, id.Leaf.Subject.CommonName)
				}
			}
		}
	}
	expectHandshakes(t, false, newID.TLS(oldCA), urls...)
	files.trust(oldCA, newCA)
	expectOldRejected, expectRevokedRejected := sessions(oldID), sessions(revokedID)

	own := newCA.Issue(t, "")
	files.write("cert", own.CertPEM) // the key does not match yet
	files.write("ca", slices.Concat(oldCA.CertPEM, newCA.CertPEM[:100]))
	files.write("crl", []byte("damaged"))
	for _, name := range []string{"cert", "ca", "crl"} {
		expectGauge(t, metrics+"/metrics", d.TLS, "reload_failing", files.path(name), 1)
		expectGauge(t, proxyMetrics+"/proxy/metrics", d.TLS, "reload_failing", files.path(name), 1)
	}
	expectHandshakes(t, true, newID.TLS(oldCA), urls...)
	eventually(t, func(context.Context) error {
		if n := strings.Count(d.Log(), "the last good version stays in force"); n != 3 {
			return fmt.Errorf("%d warnings about three bad files:\n%s", n, d.Log())
		}
		return nil
	})

	files.write("key", own.KeyPEM)
	files.trust(newCA)
	files.write("crl", newCA.Revoke(t, revokedID))
	d.TLS = newID.TLS(newCA)
	expectHandshakes(t, true, d.TLS, urls...)
	expectOldRejected()
	expectRevokedRejected()
	for name, id := range map[string]*pki.Identity{"cert": own, "ca": newCA, "crl": newCA} {
		expectGauge(t, metrics+"/metrics", d.TLS, "expiry_timestamp_seconds", files.path(name), id.Leaf.NotAfter.Unix())
		expectGauge(t, metrics+"/metrics", d.TLS, "reload_failing", files.path(name), 0)
	}

	d.Kill() // the proxy must reconnect with the new files
	startDaemon(t, d)
	for path, want := range map[string]string{"/health": `"health":"true"`, "/metrics": "etcd_server_has_leader"} {
		eventually(t, func(ctx context.Context) error {
			if _, page, err := fetch(ctx, proxy.Client+path, d.TLS); !strings.Contains(page, want) {
				return fmt.Errorf("%s of the proxy: %q, %v", path, page, err)
			}
			return nil
		})
	}
}

func TestGeneratedCertificatesAreRenewed(t *testing.T) {
	t.Parallel()
	c := newCluster(t, testkit.Sluice(t))
	c.SecurePeers()
	d, proxyDir := c.Members[0], t.TempDir()
	d.Client, d.TLS, d.Extra = https(d.Client), &tls.Config{InsecureSkipVerify: true}, append(d.Extra, "--auto-tls")
	plant := func(dataDir, side string, from, until time.Duration) {
		dir := filepath.Join(dataDir, "fixtures", side)
		id := pki.NewIdentity(t, nil, "", time.Now().Add(from), time.Now().Add(until))
		check(t, os.MkdirAll(dir, 0o700))
		check(t, os.WriteFile(filepath.Join(dir, "cert.pem"), id.CertPEM, 0o600))
		check(t, os.WriteFile(filepath.Join(dir, "key.pem"), id.KeyPEM, 0o600))
	}
	plant(d.Dir, "peer", -2*time.Hour, -time.Hour)
	plant(d.Dir, "client", -5*time.Second, 5*time.Second) // due about a second after the start
	startDaemon(t, d)
	proxy, err := d.GRPCProxy("--auto-tls", "--data-dir="+proxyDir, "--insecure-skip-tls-verify")
	check(t, err)
	proxy.Client, proxy.TLS = https(proxy.Client), d.TLS
	plant(proxyDir, "proxy", -5*time.Second, 5*time.Second)
	startDaemon(t, proxy)
	for _, url := range []string{d.Peer, d.Client, proxy.Client} {
		eventually(t, func(ctx context.Context) error {
			time.Sleep(200 * time.Millisecond)
			st, _, err := fetch(ctx, url+"/version", d.TLS)
			if err == nil && time.Until(st.PeerCertificates[0].NotAfter) < 300*24*time.Hour {
				err = fmt.Errorf("the certificate of %s expires at %v", url, st.PeerCertificates[0].NotAfter)
			}
			return err
		})
	}
}

func TestJWTKeysFollowTheirFiles(t *testing.T) {
	t.Parallel()
	first := pki.NewCA(t, "first")
	files := newSecrets(t, byRename, first, first)
	d := newCluster(t, testkit.Sluice(t)).Members[0]
	d.Extra = append(d.Extra,
		"--auth-token=jwt,sign-method=ES256,priv-key="+files.path("key")+",pub-key="+files.path("cert"))
	startDaemon(t, d)
	enableAuth(t, d)
	conn, err := grpc.NewClient(strings.TrimPrefix(d.Client, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(t, err)
	defer func() { check(t, conn.Close()) }()
	login := func() string {
		r, err := pb.NewAuthClient(conn).Authenticate(bounded(t), &pb.AuthenticateRequest{Name: "app", Password: password})
		check(t, err)
		return r.Token
	}
	read := func(token string) error {
		ctx := metadata.AppendToOutgoingContext(bounded(t), rpctypes.TokenFieldNameGRPC, token)
		return errOf(pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("k")}))
	}
	old, second := login(), pki.NewCA(t, "second")
	files.write("key", second.KeyPEM)
	expectGauge(t, d.Client+"/metrics", nil, "reload_failing", files.path("key"), 1)
	check(t, read(old))
	check(t, read(login()))
	files.write("cert", second.CertPEM)
	eventually(t, func(context.Context) error {
		if err := read(old); status.Code(err) != codes.Unauthenticated {
			return fmt.Errorf("a token of the old key got %v", err)
		}
		return nil
	})
	check(t, read(login()))
}

func TestTraceExporterFollowsItsFiles(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, protocol := range []string{"grpc", "http"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			oldCA, newCA := pki.NewCA(t, "old"), pki.NewCA(t, "new")
			files := newSecrets(t, byRename, oldCA, oldCA.Issue(t, "old"))
			var config atomic.Pointer[tls.Config]
			var caller atomic.Value
			collector := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				caller.Store(r.TLS.PeerCertificates[0].Subject.CommonName)
				if protocol == "grpc" {
					w.Header().Set("Content-Type", "application/grpc")
					w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
					_, _ = w.Write(make([]byte, 5)) // an empty message
					_ = http.NewResponseController(w).Flush()
				}
			}))
			useCA := func(ca *pki.Identity) {
				cfg := ca.Issue(t, "collector").TLS(ca)
				cfg.NextProtos = []string{"h2"}
				config.Store(cfg)
			}
			useCA(oldCA)
			collector.EnableHTTP2 = true
			collector.TLS = &tls.Config{
				GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return config.Load(), nil },
			}
			collector.StartTLS()
			t.Cleanup(collector.Close)

			d := newCluster(t, testkit.Sluice(t)).Members[0]
			d.Extra = append(d.Extra, "--enable-distributed-tracing", "--distributed-tracing-sampling-rate=1000000",
				"--trace-exporter="+protocol, "--distributed-tracing-address="+collector.URL)
			if protocol == "grpc" {
				d.Extra = append(d.Extra, files.flags("--trace-")...)
			} else {
				d.Env = []string{
					"OTEL_EXPORTER_OTLP_CERTIFICATE=" + files.path("ca"),
					"OTEL_EXPORTER_OTLP_CLIENT_KEY=" + files.path("key"),
					"OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE=" + files.path("cert"),
				}
			}
			startDaemon(t, d)
			client := connect(t, "", d)
			expectExportBy := func(name string) {
				eventually(t, func(ctx context.Context) error {
					if err := errOf(client.Put(ctx, "k", "v")); err != nil || caller.Load() != name {
						return fmt.Errorf("the last export came from %v, want %s (%v)", caller.Load(), name, err)
					}
					return nil
				})
			}
			expectExportBy("old")
			useCA(newCA)
			files.trust(newCA)
			files.present(newCA.Issue(t, "new"))
			expectExportBy("new")
		})
	}
}

func TestDiscoveryFollowsItsFiles(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	oldCA, newCA := pki.NewCA(t, "old"), pki.NewCA(t, "new")
	registryFiles := newSecrets(t, byRename, oldCA, oldCA.Issue(t, "registry"))
	registry := secureCluster(t, oldCA.Issue(t, "admin").TLS(oldCA), registryFiles).Members[0]
	startDaemon(t, registry)
	admin := connect(t, "", registry)
	check(t, errOf(admin.Put(bounded(t), "/_etcd/registry/token/_config/size", "2")))
	files := newSecrets(t, byRename, oldCA, oldCA.Issue(t, "founder"))
	c := newCluster(t, testkit.Sluice(t), testkit.Sluice(t))
	for _, d := range c.Members {
		d.Founding = []string{
			"--discovery-token=token", "--discovery-endpoints=" + registry.Client,
			"--discovery-cacert=" + files.path("ca"),
			"--discovery-cert=" + files.path("cert"), "--discovery-key=" + files.path("key"), "--election-timeout=500",
		}
	}
	registered := admin.Watch(bounded(t), "/_etcd/registry/token/members/", clientv3.WithPrefix(), clientv3.WithRev(1))
	check(t, c.Members[0].Spawn())
	if r := <-registered; len(r.Events) == 0 {
		t.Fatalf("the first member did not register:\n%s", c.Members[0].Log())
	}
	registry.Kill()
	for _, s := range []*secrets{registryFiles, files} {
		s.trust(newCA)
		s.present(newCA.Issue(t, "renewed"))
	}
	registry.TLS = newCA.Issue(t, "admin").TLS(newCA)
	startDaemon(t, registry)
	check(t, c.Members[1].Spawn())
	check(t, c.Await(t.Context()))
}
