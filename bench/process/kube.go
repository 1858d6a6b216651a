package process

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"sluice/bench/process/certificates"
	"sluice/internal/ports"
)

// APIServer is a running kube-apiserver whose only store is one daemon.
type APIServer struct {
	URL    string
	Extra  []string     // further flags
	Client *http.Client // trusts the server and is its administrator

	dir, store string
	daemon     *Daemon
}

// NewAPIServer describes a kube-apiserver on a free loopback port with its keys below dir.
func NewAPIServer(program, dir string, store *Daemon, extra ...string) (*APIServer, error) {
	address, err := ports.Free()
	if err != nil {
		return nil, err
	}
	a := &APIServer{URL: "https://" + address, Extra: extra, dir: dir, store: store.Client}
	a.daemon = &Daemon{Program: program}
	roots, err := a.writeKeys()
	if err != nil {
		return nil, err
	}
	a.Client = &http.Client{Transport: bearer{&http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 64,
	}}}
	return a, nil
}

const adminToken = "administrator" // of a server that lives as long as its test, on loopback

// bearer puts the administrator's token on each request.
type bearer struct{ http.RoundTripper }

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+adminToken)
	return b.RoundTripper.RoundTrip(r)
}

func (a *APIServer) file(name string) string { return filepath.Join(a.dir, name) }

// writeKeys makes one key, which serves TLS and signs service accounts, its certificate, and the administrator.
func (a *APIServer) writeKeys() (*x509.CertPool, error) {
	id, err := certificates.Issue(nil, "kube-apiserver", time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour))
	if err != nil {
		return nil, err
	}
	for name, content := range map[string][]byte{
		"key.pem":    id.KeyPEM,
		"cert.pem":   id.CertPEM,
		"tokens.csv": []byte(adminToken + ",admin,admin,system:masters\n"),
	} {
		if err := os.WriteFile(a.file(name), content, 0o600); err != nil {
			return nil, fmt.Errorf("write the server's keys: %w", err)
		}
	}
	roots := x509.NewCertPool()
	roots.AddCert(id.Leaf)
	return roots, nil
}

const kubeconfig = `apiVersion: v1
kind: Config
clusters: [{name: local, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: admin, user: {token: %q}}]
contexts: [{name: local, context: {cluster: local, user: admin}}]
current-context: local
`

// Component describes a kube-controller-manager or kube-scheduler that acts as the server's administrator and listens
// on no port. Start it with Spawn.
func (a *APIServer) Component(program string, flags ...string) (*Daemon, error) {
	config := a.file("kubeconfig")
	text := fmt.Appendf(nil, kubeconfig, a.URL, a.file("cert.pem"), adminToken)
	if err := os.WriteFile(config, text, 0o600); err != nil {
		return nil, fmt.Errorf("write a kubeconfig: %w", err)
	}
	d := Command(program, append([]string{"--kubeconfig=" + config, "--secure-port=0"}, flags...), "")
	d.Name = filepath.Base(program)
	return d, nil
}

// Start runs the server and returns when /readyz says so, or ErrNotReady with the end of its log.
func (a *APIServer) Start(ctx context.Context) error {
	a.daemon.args = []string{
		"--etcd-servers=" + a.store, "--bind-address=127.0.0.1", "--secure-port=" + portOf(a.URL),
		// The address is only written into the service "kubernetes", which may not name loopback.
		"--advertise-address=192.0.2.1", "--service-cluster-ip-range=10.96.0.0/16",
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file=" + a.file("key.pem"), "--service-account-signing-key-file=" + a.file("key.pem"),
		"--tls-cert-file=" + a.file("cert.pem"), "--tls-private-key-file=" + a.file("key.pem"),
		"--token-auth-file=" + a.file("tokens.csv"), "--authorization-mode=RBAC",
		"--disable-admission-plugins=ServiceAccount", // there is no controller that makes the accounts
	}
	a.daemon.Extra = a.Extra
	if err := a.daemon.Spawn(); err != nil {
		return err
	}
	return a.AwaitReady(ctx)
}

func portOf(url string) string { return url[len("https://127.0.0.1:"):] }

// AwaitReady returns when /readyz says ok, at most two minutes later.
func (a *APIServer) AwaitReady(ctx context.Context) error {
	return a.daemon.await(ctx, a.daemon.Program, 2*time.Minute, 100*time.Millisecond, func(ctx context.Context) bool {
		return answersOK(ctx, a.Client, a.URL+"/readyz", 5*time.Second)
	})
}

// Kill ends the server at once and waits for its end.
func (a *APIServer) Kill() { a.daemon.Kill() }

// Log returns the last lines that the server wrote.
func (a *APIServer) Log() string { return a.daemon.Log() }
