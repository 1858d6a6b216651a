package web

import (
	"net/http"
	"strings"
	"testing"
)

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
	named := strings.Contains(body, `"`+c.toList+`" in --cors`)
	if c.toList != "" && (reached || response.Code != http.StatusForbidden || !named) {
		t.Errorf("%s: handled %t, status %d, %q", c.name, reached, response.Code, body)
	}
}

func TestOnlyListedOriginsAreServed(t *testing.T) {
	const put = "/v3/kv/put"
	for _, c := range []browserCase{
		{"program", "POST", put, nil, ""},
		{"own page", "POST", put, []string{"Origin", "http://127.0.0.1:2379"}, ""},
		{"behind a proxy", "POST", put, []string{"Origin", "https://kv.example", "Sec-Fetch-Site", "same-origin"}, ""},
		{"listed with its default port", "POST", put, []string{"Origin", "https://app.example"}, ""},
		{"link from elsewhere", "GET", "/health", []string{"Sec-Fetch-Site", "cross-site"}, ""},
		{"other scheme", "POST", put, []string{"Origin", "http://app.example"}, "http://app.example:80"},
		{"other port", "POST", put, []string{"Origin", "http://127.0.0.1:8000"}, "http://127.0.0.1:8000"},
		{"sandboxed frame", "POST", put, []string{"Origin", "null"}, "*"}, // --cors takes only HTTP origins
		{"extension", "POST", put, []string{"Origin", "moz-extension://abc"}, "*"},
		{"old prefix", "POST", "/v3beta/kv/put", []string{"Origin", "http://a:1"}, "http://a:1"},
		{"preflight", "OPTIONS", put, []string{"Origin", "http://a:1"}, "http://a:1"},
		{"websocket", "GET", "/v3/watch", []string{"Origin", "http://a:1", "Upgrade", "websocket"}, "http://a:1"},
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
	for _, c := range []browserCase{
		{"advertised", "POST", put, page("M1.example:2379"), ""},
		{"address", "POST", put, page("[::1]:2379"), ""},
		{"name without a dot", "POST", put, page("localhost:2379"), ""},
		{"websocket library", "GET", "/v3/watch", program("other.example:2379"), ""},
		{"PowerShell", "POST", put, read, ""},
		{"monitoring service", "GET", "/health", read, ""},
		{"TLS proxy", "GET", "/pipeline", append([]string{"Sec-Fetch-Site", "none"}, read...), ""},
		{"write", "POST", put, program("other.example:2379"), unknown},
		{"websocket", "GET", "/v3/watch", page("other.example:2379"), unknown},
		{"prefixes", "GET", "/admin/usage", read, unknown},
		{"statistics", "GET", "/pipeline.json", read, unknown},
	} {
		c.check(t, &fakeMember{leader: 1})
		c.toList = ""
		c.check(t, &fakeMember{leader: 1}, unknown)
		c.check(t, &fakeMember{leader: 1, auth: true})
	}
}
