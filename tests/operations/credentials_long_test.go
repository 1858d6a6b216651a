//go:build long

package operations

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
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

	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
)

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
