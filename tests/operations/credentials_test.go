//go:build integration || long

package operations

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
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
