package browser

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

// startNginx starts the reverse proxy of tests/clients in front of d, with one of nginx's variables as the Host header.
// Directives apply to its whole server.
func startNginx(t *testing.T, d *process.Daemon, port, host string, secure bool, directives ...string) {
	t.Helper()
	cache, err := os.UserCacheDir()
	testkit.Check(t, err)
	nginx, err := exec.LookPath(filepath.Join(cache, "sluice-clients/nginx/usr/sbin/nginx"))
	if err != nil {
		need.SkipMissing(t, err)
	}
	template, err := os.ReadFile("../clients/testdata/nginx-proxy.conf")
	testkit.Check(t, err)
	dir, address := t.TempDir(), "127.0.0.1:"+port
	listen := address
	if secure {
		own := pki.NewCA(t, "ca").Issue(t, "nginx")
		write(t, filepath.Join(dir, "own.pem"), string(own.CertPEM)+string(own.KeyPEM))
		listen += " ssl; ssl_certificate own.pem; ssl_certificate_key own.pem"
	}
	listen = strings.Join(append([]string{listen}, directives...), "; ")
	server := "server " + strings.TrimPrefix(d.Client, "http://") + ";"
	file := filepath.Join(dir, "nginx.conf")
	write(t, file, strings.NewReplacer("LISTEN", listen, "SERVERS", server, "HOST", "$"+host).Replace(string(template)))
	cmd := exec.CommandContext(t.Context(), nginx, "-e", "stderr", "-p", dir, "-c", file)
	cmd.Stderr = os.Stderr
	testkit.Check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed
	wait.Until(t, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func TestOnlyOwnAndListedPagesUseKeysThroughNginx(t *testing.T) {
	needBrowser(t)
	cases := []struct {
		name, page, host string // page has no port; host is nginx's variable
		foreign, listed  bool   // foreign pages call ui.example
		allowed          bool
	}{
		{name: "foreign page", page: "http://other.example", host: "proxy_host", foreign: true},
		{name: "foreign page, Host forwarded", page: "http://other.example", host: "http_host", foreign: true},
		{name: "rebound name", page: "http://rebound.example", host: "http_host"},
		{name: "rebound name, Host rewritten", page: "http://rebound.example", host: "proxy_host"},
		{name: "address, Host forwarded", page: "http://127.0.0.1", host: "http_host", allowed: true},
		{name: "TLS, Host forwarded", page: "https://secure.example", host: "http_host", allowed: true},
		{name: "listed, Host rewritten", page: "http://ui.example", host: "proxy_host", listed: true, allowed: true},
		{name: "listed, port dropped", page: "http://ui.example", host: "host", listed: true, allowed: true},
	}
	var ports, listed []string
	for _, c := range cases {
		ports = append(ports, need.Port(t))
		if c.listed {
			listed = append(listed, c.page+":"+ports[len(ports)-1])
		}
	}
	d := testkit.StartMember(t, "--cors="+strings.Join(listed, ","))
	client := testkit.Connect(t, d)
	b := open(t, d.Client+"/version", chromedp.Flag("host-resolver-rules", "MAP *.example 127.0.0.1"),
		chromedp.IgnoreCertErrors)
	for i, c := range cases {
		startNginx(t, d, ports[i], c.host, strings.HasPrefix(c.page, "https:"))
		page := c.page + ":" + ports[i]
		base := page
		if c.foreign {
			base = "http://ui.example:" + ports[i]
		}
		_, err := client.Put(t.Context(), "k", "secret")
		testkit.Check(t, err)
		testkit.Check(t, chromedp.Run(b.ctx, chromedp.Navigate(page+"/version")))
		eval[int](t, b, fmt.Sprintf(tryKeys, base))
		mustAwait(t, b, "window.got")
		left, err := client.Get(t.Context(), "k")
		testkit.Check(t, err)
		read, deleted := eval[string](t, b, "window.got"), left.Count == 0
		if read != fmt.Sprintf("%t,%[1]t", c.allowed) || deleted != c.allowed {
			t.Errorf("%s: read by fetch and by websocket: %s; deleted: %t", c.name, read, deleted)
		}
	}
}

// The page comes from its owner's server over TLS. The owner then points the name and its port at a member.
func TestFormOnASecurePageCannotUseARebindableName(t *testing.T) {
	needBrowser(t)
	d := testkit.StartMember(t)
	client := testkit.Connect(t, d)
	_, err := client.Put(t.Context(), "k", "secret")
	testkit.Check(t, err)
	site := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `<!doctype html><meta name="referrer" content="unsafe-url">
			<form method="post" enctype="text/plain"
			action="http://rebound.example/v3/kv/deleterange"><input name='{"key":"aw==","a":"' value='"}'></form>`)
	}))
	t.Cleanup(site.Close)
	rules := fmt.Sprintf("MAP rebound.example:443 %s, MAP rebound.example:80 %s", site.Listener.Addr(),
		strings.TrimPrefix(d.Client, "http://"))
	// This stands for a visitor who dismisses the browser's warning.
	profile := t.TempDir()
	testkit.Check(t, os.Mkdir(filepath.Join(profile, "Default"), 0o700))
	write(t, filepath.Join(profile, "Default", "Preferences"), `{"profile": {"mixed_forms_warnings": false}}`)
	b := open(t, "https://rebound.example/", chromedp.Flag("host-resolver-rules", rules), chromedp.IgnoreCertErrors,
		chromedp.UserDataDir(profile))
	eval[int](t, b, `document.forms[0].submit(), 0`)
	mustAwait(t, b, `/in --cors|cluster_id/.test(document.body?.innerText)`)
	left, err := client.Get(t.Context(), "k")
	testkit.Check(t, err)
	if left.Count == 0 {
		t.Error("the form has deleted the key")
	}
}
