package cli

import (
	"encoding/base64"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"sluice/tests/testkit/need"
)

// marker is part of every secret in these tests.
const marker = "s3cr3t"

func writeFile(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// output waits for the process to end and returns what it has printed.
func (p *process) output() string {
	p.t.Helper()
	p.status()
	return p.stdout.String() + strings.Join(p.raw, "\n")
}

func wantNoSecret(t *testing.T, place, text string, more ...string) {
	t.Helper()
	for _, secret := range append(more, marker, base64.StdEncoding.EncodeToString([]byte(marker))) {
		if at := strings.Index(text, secret); at >= 0 {
			t.Errorf("%s shows a secret: %q", place, text[max(0, at-200):min(len(text), at+50)])
		}
	}
}

// request sends a GET, or a POST if there is a body.
func (p *process) request(path, token, body string) (int, string) {
	p.t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	return p.get(&http.Client{Transport: withToken(token)}, method, path, body)
}

type withToken string

func (token withToken) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Close = true
	if token != "" {
		r.Header.Set("Authorization", string(token))
	}
	return http.DefaultTransport.RoundTrip(r)
}

func (p *process) mustRequest(path, token, body string) string {
	p.t.Helper()
	code, text := p.request(path, token, body)
	if code != http.StatusOK {
		p.t.Fatalf("%s: %d %s", path, code, text)
	}
	return text
}

func TestProxiesShowNoSecret(t *testing.T) {
	t.Parallel()
	member := launch(t, t.TempDir(), nil, "http")
	member.await("successfully notified init daemon")
	endpoints := "--endpoints=" + strings.Replace(member.client, "://", "://user:"+marker+"@", 1)
	for verb, c := range map[string]struct{ flags, pages []string }{
		"gateway": {},
		"grpc-proxy": {
			[]string{"--debug", "--enable-pprof", "--experimental-enable-grpc-logging", "--advertise-client-url="},
			[]string{"/debug/pprof/cmdline", "/debug/pprof/goroutine?debug=2", "/health", "/metrics", "/proxy/metrics"},
		},
	} {
		listen := need.Address(t)
		args := append([]string{verb, "start", endpoints, "--listen-addr=" + listen}, c.flags...)
		p := spawn(t, "http://"+listen, command(t, t.TempDir(), nil, args...))
		p.await("successfully notified init daemon")
		for _, path := range c.pages {
			_, page := p.request(path, "", "") // /health may time out on a busy machine
			wantNoSecret(t, verb+" "+path, page)
		}
		p.stop(syscall.SIGTERM)
		wantNoSecret(t, "the log of "+verb, p.output())
	}
}
