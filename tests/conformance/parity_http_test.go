//go:build integration || long

package conformance

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
)

// httpAnswer is what both servers must agree on.
type httpAnswer struct {
	status  int
	headers string
	body    string
}

// without describes a by where it differs from b.
func (a httpAnswer) without(b httpAnswer) string {
	if a.headers == b.headers {
		a.headers = ""
	}
	if a.body == b.body {
		a.body = "same"
	}
	return fmt.Sprintf("%d %.700q %q", a.status, a.body, a.headers)
}

// comparedHeaders are those that clients may act on.
func comparedHeaders() []string {
	return []string{
		"Content-Type", "Allow", "Access-Control-Allow-Methods", "Access-Control-Allow-Origin",
		"Access-Control-Allow-Headers", "X-Content-Type-Options", "Grpc-Metadata-Content-Type", "Location",
		"Connection", "Trailer", "Vary", "Www-Authenticate", "Content-Encoding",
	}
}

// plain sends one HTTP/1.1 request.
func (s *party) plain(ctx context.Context, method, path, body string, headers ...string) httpAnswer {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, s.Client+path, strings.NewReader(body))
	if err != nil {
		return httpAnswer{body: err.Error()}
	}
	for i := 0; i < len(headers); i += 2 {
		if headers[i] == "Host" {
			req.Host = headers[i+1]
			continue
		}
		req.Header[headers[i]] = append(req.Header[headers[i]], headers[i+1])
	}
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(req)
	if err != nil {
		return httpAnswer{body: strings.ReplaceAll(err.Error(), s.Client, "URL")}
	}
	return s.answer(resp)
}

func (s *party) answer(resp *http.Response) httpAnswer {
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	a := httpAnswer{status: resp.StatusCode, body: same(string(data))}
	if err != nil {
		a.body += " then an error"
	}
	for _, h := range comparedHeaders() {
		if v := resp.Header.Values(h); len(v) > 0 {
			a.headers += fmt.Sprintf("%s: %s\n", h, strings.Join(v, ", "))
		}
	}
	return a
}

// named matches what each server names for itself, where it stands in JSON.
var named = regexp.MustCompile(`"(cluster_id|member_id|raft_term|leader|ID|raftIndex|raftTerm|raftAppliedIndex|` +
	`dbSize|dbSizeInUse|hash|clientURLs|peerURLs)":("?[0-9]+"?|\[[^]]*\])`)

// same is a body in a form that both agree on: JSON lines in their canonical form, without what each names.
func same(body string) string {
	var lines []string
	dec := json.NewDecoder(strings.NewReader(body))
	dec.UseNumber()
	for {
		var v any
		if err := dec.Decode(&v); err == io.EOF {
			break
		} else if err != nil {
			return strings.ReplaceAll(body, "\u00a0", " ")
		}
		b, err := json.Marshal(v)
		if err != nil {
			return body
		}
		text := strings.Join(strings.Fields(strings.ReplaceAll(string(b), "\u00a0", " ")), " ")
		lines = append(lines, named.ReplaceAllString(text, `"$1":1`))
	}
	return strings.Join(lines, "\n")
}

type httpCase struct {
	method, path, body string
	headers            []string
}

func compareHTTP(t *testing.T, p *pair, cases []httpCase) {
	t.Helper()
	for _, c := range cases {
		ref, got := both(p, func(s *party) httpAnswer {
			return s.plain(t.Context(), c.method, c.path, c.body,
				c.headers...)
		})
		if ref != got {
			t.Errorf("%s %.200s %.300s %q\nreference: %s\nsluice:    %s", c.method, c.path, c.body, c.headers,
				ref.without(got), got.without(ref))
		}
	}
}

// gatewayPaths are all paths of the gateway but those of streams that never end by themselves.
func gatewayPaths() []string {
	var paths []string
	for prefix, names := range map[string]string{
		"/v3/kv/":             "range put deleterange txn compaction lease/revoke lease/timetolive lease/leases",
		"/v3/lease/":          "grant revoke keepalive timetolive leases",
		"/v3/cluster/member/": "add remove update list promote",
		"/v3/maintenance/":    "alarm status defragment hash hashkv transfer-leadership downgrade",
		"/v3/auth/": "enable disable status authenticate user/add user/get user/list user/delete user/changepw " +
			"user/grant user/revoke role/add role/get role/list role/delete role/grant role/revoke",
	} {
		for _, n := range strings.Fields(names) {
			paths = append(paths, prefix+n)
		}
	}
	slices.Sort(paths)
	return paths
}

// addUsers makes a role and the user root.
func addUsers(post func(path, body string, headers ...string)) {
	post("/v3/auth/role/add", `{"name":"r"}`)
	post("/v3/auth/role/grant", `{"name":"r","perm":{"permType":"READWRITE","key":"aw==","range_end":"bA=="}}`)
	post("/v3/auth/role/get", `{"role":"r"}`)
	post("/v3/auth/user/add", `{"name":"root","password":"p"}`)
	post("/v3/auth/user/grant", `{"user":"root","role":"root"}`)
	post("/v3/auth/user/grant", `{"user":"root","role":"r"}`)
	post("/v3/auth/user/get", `{"name":"root"}`)
}

// withHeaders are requests with headers of every kind.
func withHeaders() (cases []httpCase) {
	for _, h := range [][]string{
		{"Content-Type", "text/plain"}, {"Content-Type", ""}, {"Accept", "application/xml"}, {"Accept",
			"text/event-stream"},
		{"Content-Type", "application/grpc"}, {"Accept", "application/x-ndjson"}, {"Accept",
			"application/octet-stream"}, {"Content-Type", "application/octet-stream"},
		{"Grpc-Timeout", "1S"}, {"Grpc-Timeout", "1n"}, {"Grpc-Timeout", "x"}, {"Grpc-Timeout", "1"},
		{"Grpc-Timeout", ""},
		{"Grpc-Metadata-Hasleader", "true"}, {"Grpc-Metadata-Client-Api-Version", "\xff"}, {"Grpc-Metadata-X-Bin",
			"***"}, {"Grpc-Metadata-X-Bin", "AAEC"},
		{"Grpc-Metadata-Token", "x"}, {"Authorization", "x"}, {"Authorization", "Bearer x"},
		{"Grpc-Metadata-Grpc-Status", "x"},
		{"Grpc-Metadata-Te", "x"}, {"Grpc-Metadata-:path", "x"}, {"Grpc-Metadata-Content-Type", "x"},
		{"Grpc-Metadata-User-Agent", "x"},
		{"X-Forwarded-For", "1.2.3.4"}, {"X-Forwarded-Host", "evil"}, {"Origin", "http://evil.example"},
		{"Host", "evil.example"},
		{"X-Http-Method-Override", "GET"}, {"Cookie", "token=x"}, {"Te", "trailers"}, {"Accept-Encoding", "gzip"},
		{"Expect", "100-continue"},
		{"User-Agent", "x\xff"}, {"Accept", "\x7f\xff"}, {"X-Odd", "a\tb"}, {"Transfer-Encoding", "chunked"},
		{"Content-Encoding", "gzip"}, {"Referer", "é"}, {"Date", "é"},
	} {
		cases = append(cases, httpCase{"POST", "/v3/kv/range", `{"key":"aw=="}`, h})
		cases = append(cases, httpCase{"GET", "/version", "", h}, httpCase{"OPTIONS", "/v3/kv/range", "", h})
	}
	cases = append(cases, httpCase{"POST", "/v3/kv/range", `{"key":"aw=="}`,
		[]string{"X-Http-Method-Override", "POST", "Content-Type", "application/x-www-form-urlencoded"}})
	cases = append(cases, httpCase{"GET", "/v3/kv/range", "", []string{"X-Http-Method-Override", "POST"}})
	return cases
}

// etcd has an older grpc-gateway, which responds to these headers with a server error.
func TestMalformedGatewayHeaderIsNoServerError(t *testing.T) {
	t.Parallel()
	p := pairUp(t)
	for header, want := range map[[2]string]int{
		{"Grpc-Timeout", "-1S"}:     http.StatusBadRequest,
		{"Grpc-Metadata-", "x"}:     http.StatusOK,
		{"X-Forwarded-For", "\xff"}: http.StatusOK,
	} {
		ref, got := both(p, func(s *party) httpAnswer {
			return s.plain(t.Context(), "POST", "/v3/kv/range", `{"key":"aw=="}`, header[:]...)
		})
		if got.status != want || ref.status < http.StatusInternalServerError {
			t.Errorf("%q: want status %d\nreference: %+v\nsluice:    %+v", header, want, ref, got)
		}
	}
}

// awaitStorageVersion returns once d has raised its storage version to the cluster's, which the reference does
// at a pass of its monitor, seconds after the start.
func awaitStorageVersion(t *testing.T, d *process.Daemon) {
	t.Helper()
	ctx := within(t, 30*time.Second)
	again := time.NewTicker(100 * time.Millisecond)
	defer again.Stop()
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, d.Client+"/version", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(body), `"storage":"3.7.0"`) {
			return
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			t.Fatalf("version %s: %v", body, ctx.Err())
		}
	}
}

// The endpoints that are not the gateway's.
func TestParityEndpoints(t *testing.T) {
	t.Parallel()
	p := pairUp(t, "--listen-metrics-urls=http://127.0.0.1:0")
	awaitStorageVersion(t, p.ref.Daemon)
	var cases []httpCase
	for _, path := range []string{
		"/health", "/health?serializable=true", "/health?serializable=1", "/health?exclude=NOSPACE", "/health?exclude=",
		"/health/", "/Health", "/health?%zz",
		"/health?serializable=true&serializable=false", "/health;x", "//health", "/./health", "/v3/../health",
		"/livez", "/livez?verbose=1", "/livez/serializable_read", "/livez/serializable_read?verbose", "/livez/nope",
		"/livez/", "/livez?exclude=serializable_read",
		"/livez?exclude=serializable_read&verbose", "/livez?exclude=x", "/livez?exclude=", "/livez/linearizable_read",
		"/readyz/data_corruption", "/readyz/serializable_read", "/readyz/linearizable_read", "/readyz/non_learner",
		"/readyz", "/readyz/", "/readyz/x",
		"/readyz?exclude=data_corruption&exclude=serializable_read&exclude=linearizable_read&exclude=non_learner&verbose",
		"/readyz/data_corruption?exclude=data_corruption",
		"/readyz/data_corruption?exclude=serializable_read",
		"/version", "/version/", "/version?x", "/", "", "/v2/keys", "/healthz", "/config/local/log", "/members",
		"/raft", "/leases", "/v3", "/v3/", "/v3beta", "/v3beta/",
		"/v3/nope", "/debug", "/debug/", "/debug/pprof/", "/debug/pprof/heap", "/debug/requests", "/debug/vars/",
		"/metrics/", "/v3/kv", "/v3/kv/", "/favicon.ico", "/%2e%2e/health",
		"/health%00", "/" + strings.Repeat("a", 8000), "/v3/" + strings.Repeat("a/", 4000),
	} {
		for _, method := range []string{"GET", "HEAD", "POST", "OPTIONS", "PUT", "DELETE", "CONNECT"} {
			if method == "CONNECT" && path == "" {
				continue
			}
			cases = append(cases, httpCase{method, path, "", nil})
		}
	}
	compareHTTP(t, p, cases)
	for _, alarm := range []string{"NOSPACE", "CORRUPT"} {
		compareHTTP(t, p, []httpCase{{"POST", "/v3/maintenance/alarm", `{"action":"ACTIVATE","alarm":"` + alarm + `"}`,
			nil}})
		compareHTTP(t, p, cases[:24*7])
		compareHTTP(t, p, []httpCase{{"POST", "/v3/maintenance/alarm",
			`{"action":"DEACTIVATE","alarm":"` + alarm + `"}`, nil}})
	}
	rawRequests(t, p)
}

// rawRequests are such as no HTTP library would send.
func rawRequests(t *testing.T, p *pair) {
	t.Helper()
	const upgrade = " HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
	for _, raw := range []string{
		"GET /health HTTP/1.1\r\n\r\n", "GET /health HTTP/1.0\r\n\r\n",
		"GET /health HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", "GET /health\r\n\r\n", "\r\n\r\n", "x\r\n\r\n",
		"GET  /health HTTP/1.1\r\nHost: a\r\n\r\n", "GET /health HTTP/3.0\r\nHost: a\r\n\r\n",
		"GET /health HTTP/1.1\r\nHost: a\r\nX\r\n\r\n", "GET /health HTTP/1.1\r\nHost: a\r\n X: y\r\n\r\n",
		"GET http://a/health HTTP/1.1\r\nHost: b\r\n\r\n", "GET * HTTP/1.1\r\nHost: b\r\n\r\n",
		"OPTIONS * HTTP/1.1\r\nHost: b\r\n\r\n", "POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length: -1\r\n\r\n",
		"POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\n{}",
		"POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: x\r\n\r\n{}",
		"POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n",
		"POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nContent-Length: 2\r\n\r\n" +
			"2\r\n{}\r\n0\r\n\r\n",
		"POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
		"GET /health HTTP/1.1\r\nHost: a\r\nX: \x00\r\n\r\n", "GET /he\x00alth HTTP/1.1\r\nHost: a\r\n\r\n",
		"GET /%zz HTTP/1.1\r\nHost: a\r\n\r\n", "GET /health HTTP/1.1\r\nHost: a b\r\n\r\n",
		"GET /health HTTP/1.1\r\nHost: a\r\nX: " + strings.Repeat("y", 1<<20+5000) + "\r\n\r\n",
		"PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n", "PRI * HTTP/1.1\r\nHost: a\r\n\r\n", "PRI\r\n\r\n", "P\r\n\r\n",
		"PO\r\n\r\n", "PRI * HTTP/2.0\r\nHost: a\r\n\r\n",
		"GET /health HTTP/1.1\r\nHost: a\r\nUpgrade: h2c\r\nConnection: Upgrade, HTTP2-Settings\r\n" +
			"HTTP2-Settings: AAMAAABkAAQAAP__\r\n\r\n",
		"GET /v3/watch" + upgrade + "\r\n",
		"GET /v3/watch" + upgrade + "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: x\r\n\r\n",
		"GET /v3/watch" + upgrade + "Sec-WebSocket-Version: 12\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
		"GET /health" + upgrade + "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
		"\x16\x03\x01\x00\x05hello", "GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
		"get /version HTTP/1.1\r\nHost: a\r\n\r\n",
		"GET /version HTTP/1.1\r\nHost: a\r\n\r\nGET /version HTTP/1.1\r\nHost: a\r\n\r\n",
	} {
		ref, got := both(p, func(s *party) string { return s.raw(raw) })
		if ref == `""` && strings.HasPrefix(got, "{status:4") || strings.HasPrefix(got, "{status:505") {
			continue // the reference closes the connection without a word
		}
		if ref != got {
			t.Errorf("%.200q\nreference: %.700q\nsluice:    %.700q", raw, ref, got)
		}
	}
}

// raw sends bytes and reads one answer of HTTP/1.1, or says what else came.
func (s *party) raw(request string) string {
	c, err := net.DialTimeout("tcp", strings.TrimPrefix(s.Client, "http://"), 5*time.Second)
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(5 * time.Second)) // a fresh connection takes one
	if _, err := io.WriteString(c, request); err != nil {
		return "write"
	}
	r := bufio.NewReader(c)
	if b, err := r.Peek(5); err != nil || !bytes.Equal(b, []byte("HTTP/")) {
		return fmt.Sprintf("%q", b)
	}
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%+v", s.answer(resp))
}
