package web

import (
	"net/http"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// unlistable stands for an origin that --cors cannot name.
const unlistable = "unlistable"

// browserCase is a request that is either served, or refused with the origin to list.
type browserCase struct {
	name, method, path string
	headers            []string
	toList             string
}

func (c browserCase) check(t *testing.T, member *fakeMember, cors ...string) {
	t.Helper()
	reached := false
	inner := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached = true })
	handler := newWeb(member, func(cfg *Config) {
		cfg.CORS, cfg.AdvertisedHosts = cors, []string{"m1.example"}
		cfg.Gateway, cfg.Admin, cfg.Pipeline = inner, inner, inner
	}).Client()
	response := get(handler, c.method, c.path, append([]string{"Host", "127.0.0.1:2379"}, c.headers...)...)
	body := response.Body.String()
	if c.toList == "" && response.Code != http.StatusOK {
		t.Errorf("%s: status %d, %q", c.name, response.Code, body)
	}
	named := strings.Contains(body, `"`+c.toList+`" in --cors`) ||
		c.toList == unlistable && strings.Contains(body, "serve the page over HTTP") && !strings.Contains(body, "*")
	if c.toList != "" && (reached || response.Code != http.StatusForbidden || !named) {
		t.Errorf("%s: handled %t, status %d, %q", c.name, reached, response.Code, body)
	}
}

func TestOnlyListedOriginsAreServed(t *testing.T) {
	const put = "/v3/kv/put"
	handshake := func(more ...string) []string { return append(more, "Origin", "http://a:1", "Upgrade", "websocket") }
	for _, c := range []browserCase{
		{"program", "POST", put, nil, ""},
		{"own page", "POST", put, []string{"Origin", "http://127.0.0.1:2379"}, ""},
		{"behind a proxy", "POST", put, []string{"Origin", "https://kv.example", "Sec-Fetch-Site", "same-origin"}, ""},
		{"listed with its default port", "POST", put, []string{"Origin", "https://app.example"}, ""},
		{"link from elsewhere", "GET", "/health", []string{"Sec-Fetch-Site", "cross-site"}, ""},
		{"other scheme", "POST", put, []string{"Origin", "http://app.example"}, "http://app.example:80"},
		{"other port", "POST", put, []string{"Origin", "http://127.0.0.1:8000"}, "http://127.0.0.1:8000"},
		{"sandboxed frame", "POST", put, []string{"Origin", "null"}, unlistable},
		{"extension", "POST", put, []string{"Origin", "moz-extension://abc"}, unlistable},
		{"old prefix", "POST", "/v3beta/kv/put", []string{"Origin", "http://a:1"}, "http://a:1"},
		{"preflight", "OPTIONS", put, []string{"Origin", "http://a:1"}, "http://a:1"},
		{"websocket library behind a proxy", "GET", "/v3/watch", handshake(), ""},
		{"browser's websocket", "GET", "/v3/watch", handshake("User-Agent", "Mozilla/5.0"), "http://a:1"},
		{"with only a language", "GET", "/v3/watch", handshake("Accept-Language", "en"), "http://a:1"},
		{"with only Pragma", "GET", "/v3/watch", handshake("Pragma", "no-cache"), "http://a:1"},
		{"with only a fetch mode", "GET", "/v3/watch", handshake("Sec-Fetch-Mode", "websocket"), "http://a:1"},
		{"no handshake", "POST", put, handshake(), "http://a:1"},
	} {
		c.check(t, &fakeMember{leader: 1}, "https://app.example:443")
		c.toList = ""
		c.check(t, &fakeMember{leader: 1}, "*")
	}
}

func TestBrowsersNeedAKnownHostName(t *testing.T) {
	const put, unknown = "/v3/kv/put", "http://other.example:2379"
	program := func(host string) []string { return []string{"Host", host, "Origin", "http://" + host} }
	page := func(host string) []string { return append(program(host), "User-Agent", "Mozilla/5.0") }
	read := []string{"Host", "other.example:2379", "User-Agent", "Mozilla/5.0"}
	secure := append([]string{"Origin", "https://other.example:2379"}, read...)
	for _, c := range []browserCase{
		{"advertised", "POST", put, page("M1.example:2379"), ""},
		{"address", "POST", put, page("[::1]:2379"), ""},
		{"name without a dot", "POST", put, page("localhost:2379"), ""},
		{"websocket library", "GET", "/v3/watch", program("other.example:2379"), ""},
		{"PowerShell", "POST", put, read, ""},
		{"monitoring service", "GET", "/health", read, ""},
		{"TLS proxy", "GET", "/pipeline", append([]string{"Sec-Fetch-Site", "none"}, read...), ""},
		{"websocket through a TLS proxy", "GET", "/v3/watch", append(secure, "Upgrade", "websocket"), ""},
		{"form on a secure page", "POST", put, secure, "https://other.example:2379"},
		{"proxy that drops the port", "POST", put, []string{"Host", "other.example", "Origin", unknown}, unknown},
		{"write", "POST", put, program("other.example:2379"), unknown},
		{"websocket", "GET", "/v3/watch", page("other.example:2379"), unknown},
		{"prefixes", "GET", "/admin/usage", read, unknown},
		{"statistics", "GET", "/pipeline.json", read, unknown},
	} {
		c.check(t, &fakeMember{leader: 1})
		c.toList = ""
		c.check(t, &fakeMember{leader: 1}, unknown)
		if c.name != "proxy that drops the port" { // which also makes the page foreign
			c.check(t, &fakeMember{leader: 1, auth: true})
		}
	}
}

func TestEachRefusedOriginIsLoggedOnce(t *testing.T) {
	core, logged := observer.New(zap.WarnLevel)
	handler := newWeb(&fakeMember{leader: 1}, func(cfg *Config) { cfg.CORS, cfg.Logger = nil, zap.New(core) }).Client()
	for _, origin := range []string{"http://a", "http://b:1", "http://a"} {
		body := get(handler, "POST", "/v3/kv/put", "Host", "127.0.0.1:2379", "Origin", origin).Body.String()
		if !strings.Contains(body, "forward the Host header") {
			t.Errorf("%s: got %q", origin, body)
		}
	}
	lines := logged.All()
	if len(lines) != 2 || !strings.Contains(lines[0].ContextMap()["remedy"].(string), `"http://a:80" in --cors`) {
		t.Errorf("logged %v", lines)
	}
}
