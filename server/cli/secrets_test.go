//go:build integration || long

package cli

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"

	"sluice/runtime/settings"
	"sluice/tests/testkit/need"
)

const pastedKey = "-----BEGIN EC PRIVATE KEY-----\nMHc" + marker + "/+A==\n-----END EC PRIVATE KEY-----"

// usePasswords sends passwords and tokens through every call that takes one, and returns root's token.
func (p *process) usePasswords() string {
	const root = `{"name":"root","password":"` + marker + `"}`
	p.mustRequest("/v3/auth/user/add", "", root)
	p.mustRequest("/v3/auth/user/add", "", `{"name":"u","hashedPassword":"`+
		base64.StdEncoding.EncodeToString([]byte(marker))+`"}`)
	p.mustRequest("/v3/auth/user/changepw", "", root)
	p.mustRequest("/v3/auth/user/grant", "", `{"user":"root","role":"root"}`)
	p.mustRequest("/v3/auth/enable", "", "{}")
	var login struct{ Token string }
	if err := json.Unmarshal([]byte(p.mustRequest("/v3/auth/authenticate", "", root)), &login); err != nil {
		p.t.Fatal(err)
	}
	p.mustRequest("/v3/kv/put", login.Token, `{"key":"YQ==","value":"`+
		base64.StdEncoding.EncodeToString([]byte(marker))+`"}`)
	for _, rejected := range [][3]string{
		{"/v3/auth/user/add", login.Token, root},
		{"/v3/auth/authenticate", "", `{"name":"root","password":"wrong` + marker + `"}`},
		{"/v3/auth/authenticate", "", `{"name":"root","password":` + marker + `}`},
		{"/v3/kv/range", marker + ".1", `{"key":"YQ=="}`},
		{"/pipeline.json", "Bearer " + marker, ""},
		{"/admin/settings", "Basic " + base64.StdEncoding.EncodeToString([]byte("root:x"+marker)), ""},
	} {
		if code, _ := p.request(rejected[0], rejected[1], rejected[2]); code == http.StatusOK {
			p.t.Errorf("%q succeeds", rejected)
		}
	}
	return login.Token
}

// collector receives OTLP over HTTP.
type collector struct {
	mu             sync.Mutex // guards the fields, which the handlers append to
	spans, headers string
}

func (c *collector) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a partial body is searched too
	c.mu.Lock()
	defer c.mu.Unlock()
	c.spans, c.headers = c.spans+string(body), c.headers+fmt.Sprint(r.Header)
}

// secretSources returns the flags, variables and file that give every secret setting to a member that uses them.
func secretSources(t *testing.T, client, registry, traces string) (flags, env []string, file string) {
	credentials := func(url string) string { return strings.Replace(url, "://", "://user:"+marker+"@", 1) }
	peer := credentials("http://" + need.Address(t))
	values := map[string]string{
		"listen-client-urls": credentials(client), "advertise-client-urls": credentials(client),
		"listen-peer-urls": peer, "initial-advertise-peer-urls": peer, "cors": credentials(client),
		"listen-metrics-urls": credentials("http://127.0.0.1:0"), "discovery-endpoints": credentials(registry),
		"discovery-user": "user", "auth-token": "jwt,sign-method=HS256,priv-key=jwt.key,secret=" + marker,
		"distributed-tracing-address": credentials(traces) + "/v1/traces?key=" + marker,
		"trace-headers":               "x-key=" + marker, "trace-exporter": "http",
		"enable-distributed-tracing":        "true",
		"distributed-tracing-sampling-rate": "1000000", "log-level": "debug", "bcrypt-cost": "4",
		"trace-slow": "1ns", "warning-apply-duration": "1ns", "warning-unary-request-duration": "1ns",
		"name": "m", "discovery-token": marker, "discovery-password": marker,
	}
	tree := map[string]any{"root-password": marker, "old": map[string]string{"password:" + marker: "x"}}
	for s := range settings.All() {
		value, given := values[s.Name]
		if !given && !s.Secret {
			continue
		} else if !given {
			value = marker
		}
		if s.FileOnly {
			continue // the auth token excludes a user name; TestStartupOutputShowsNoSecret covers it
		}
		if s.Secret {
			flags = append(flags, "--"+s.Name, value)
		} else {
			flags = append(flags, "--"+s.Name+"="+value)
		}
		env = append(env, "ETCD_"+strings.ToUpper(strings.ReplaceAll(s.Name, "-", "_"))+"="+value)
		section, path := tree, strings.Split(s.Keys()[0], ".")
		for _, key := range path[:len(path)-1] {
			if section[key] == nil {
				section[key] = map[string]any{}
			}
			section = section[key].(map[string]any)
		}
		section[path[len(path)-1]] = value
	}
	text, err := json.Marshal(tree)
	if err != nil {
		t.Fatal(err)
	}
	return flags, env, string(text)
}

func TestRunningMemberShowsNoSecret(t *testing.T) {
	for _, source := range []string{"flags", "variables", "file"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			registry := launch(t, t.TempDir(), nil, "http")
			registry.await("successfully notified init daemon")
			size := base64.StdEncoding.EncodeToString([]byte("/_etcd/registry/" + marker + "/_config/size"))
			registry.mustRequest("/v3/kv/put", "", `{"key":"`+size+`","value":"MQ=="}`)
			var received collector
			traces := httptest.NewServer(&received)
			defer traces.Close()

			dir, client := t.TempDir(), "http://"+need.Address(t)
			flags, variables, file := secretSources(t, client, registry.client, traces.URL)
			writeFile(t, dir, "jwt.key", marker)
			writeFile(t, dir, "config.json", file)
			env := []string{"ETCD_ROOT_PASSWORD=" + marker, "OTEL_EXPORTER_OTLP_HEADERS=a=" + marker + "," + marker}
			switch source {
			case "variables":
				flags, env = nil, append(env, variables...)
			case "file": // the others are ignored, with warnings
				flags, env = append(flags, "--config-file=config.json"), append(env, variables...)
			}
			check := spawn(t, "", command(t, dir, env, append(flags, "--check-config")...))
			wantNoSecret(t, "--check-config", check.output())
			if check.status().ExitStatus() != 0 {
				t.Fatal("the configuration is not valid")
			}

			p := spawn(t, client, command(t, dir, env, flags...))
			p.await("successfully notified init daemon")
			token := p.usePasswords()
			for _, path := range []string{
				"/debug/vars", "/debug/pprof/", "/debug/pprof/cmdline", "/debug/pprof/goroutine?debug=1",
				"/debug/pprof/goroutine?debug=2", "/debug/pprof/heap?debug=1", "/metrics", "/health", "/readyz?verbose",
				"/version", "/pipeline", "/pipeline.json", "/admin/settings",
			} {
				wantNoSecret(t, path, p.mustRequest(path, token, ""), token)
			}
			p.stop(syscall.SIGTERM)
			wantNoSecret(t, "the log", p.output(), token)
			if len(p.lines) != len(p.raw) {
				t.Errorf("only %d of %d log lines are JSON", len(p.lines), len(p.raw))
			}
			traces.Close()
			wantNoSecret(t, "a span", received.spans, token)
			if !strings.Contains(received.spans, "Authenticate") || !strings.Contains(received.headers, marker) {
				t.Errorf("the collector lacks the login's span or the secret header: %s", received.headers)
			}
		})
	}
}

// Errors tend to quote their input, and an invalid secret is still a secret.
func TestStartupOutputShowsNoSecret(t *testing.T) {
	t.Parallel()
	const urls = "listen-peer-urls: http://127.0.0.1:0\nlisten-client-urls: http://127.0.0.1:0\n"
	const auth = "discovery-config:\n client:\n  auth:\n   "
	for _, c := range []struct{ args, env, file string }{
		{args: "--trace-headers=" + marker},
		{args: "--check-config", env: "ETCD_TRACE_HEADERS=" + marker},
		{args: "--auth-token=x", env: "ETCD_TRACE_HEADERS=" + marker}, // fails after the warning
		{args: "--auth-token=x --archive-url=a", env: "ETCD_ARCHIVE_RECIPIENT=" + marker},
		{args: "--auth-token=x", env: "ETCD_ARCHIVE_URL=s3://u:" + marker + "@bucket"},
		{args: "---discovery-password=" + marker},
		{args: "--discovery-pasword=" + marker},
		{args: "--discovery-password= " + marker},
		{args: "--pre-vote false --root-password " + marker + " --discovery-password -" + marker},
		{args: "--auth-token=" + marker},
		{args: "--auth-token=jwt," + marker},
		{args: "--advertise-client-urls=http://u:" + marker + "/x@127.0.0.1:1"},
		{env: "ETCD_CORS=u:" + marker + ",x@127.0.0.1"},
		{args: "--initial-cluster=default=http://u:" + marker + "#@127.0.0.1:1"},
		{args: "--initial-cluster=default=http://u:" + marker + "@127.0.0.1:1"},
		{args: "--cert-file=config.yaml", env: "ETCD_KEY_FILE=" + pastedKey},
		{args: "--auth-token=jwt,sign-method=ES256,priv-key=config.yaml", file: pastedKey},
		{args: "--config-file=config.yaml", file: "advertise-client-urls: http://u:" + marker + "%@127.0.0.1:1"},
		{args: "--config-file=config.yaml", file: auth + "password: *" + marker},
		{args: "--config-file=config.yaml", file: auth + "password: {{" + marker + "}}"},
		{args: "--config-file=config.yaml", file: auth + "password: !!int " + marker},
		{args: "--config-file=config.yaml", file: auth + "token: " + marker + "\nauth-token: " + marker},
		{args: "gateway start --listen-addr=127.0.0.1:0 --endpoints=http://u:" + marker + "/x@127.0.0.1:1"},
		{args: "tune --endpoints=ftp://u:" + marker + "@127.0.0.1:1 --user=root:" + marker},
	} {
		dir, args := t.TempDir(), strings.Fields(c.args)
		writeFile(t, dir, "config.yaml", urls+c.file)
		if len(args) == 0 || strings.HasPrefix(args[0], "-") {
			args = append([]string{"--listen-peer-urls=http://127.0.0.1:0", "--listen-client-urls=http://127.0.0.1:0",
				"--advertise-client-urls=http://127.0.0.1:0"}, args...)
		}
		p := spawn(t, "", command(t, dir, []string{c.env}, args...))
		wantNoSecret(t, fmt.Sprintf("%q", c), p.output())
		if p.status().ExitStatus() <= 0 {
			t.Errorf("%q did not fail", c)
		}
	}
}
