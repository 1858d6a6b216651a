//go:build long

package conformance

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// Every path of the gateway, with bodies and methods of every kind.
func TestParityGateway(t *testing.T) {
	t.Parallel()
	p := pairUp(t, "--bcrypt-cost=4")
	cases := []httpCase{ // after a compaction at 0 the reference answers HashKV(0) from its cache ever after
		{"POST", "/v3/kv/put", `{"key":"aw=="}`, nil}, {"POST", "/v3/kv/compaction", `{"revision":2,"physical":true}`, nil},
	}
	for _, path := range gatewayPaths() {
		for _, body := range []string{
			"", "{}", " ", "null", "[]", "1", `"x"`, "word", "{", `{"key":`, `{}{}`, `{} x`, `{"unknown":{"a":[1,2]}}`,
			"\xff\xfe", "\x00",
			`{"key":1}`, `{"ID":"x"}`, `{"ID":1.5}`, `{"ID":"-1"}`, `{"ID":1e3}`, `{"ID":9223372036854775808}`,
			`{"name":7}`, `{"name":"x","name":"y"}`,
			`{"revision":"0"}`, `{"key":"***"}`, `{"key":"a"}`, `{"key":"aw"}`, `{"key":"aw=="}`, `{"key":"_-8="}`,
			`{"key":null}`, `{"Key":"aw=="}`,
			`{"action":"ACTIVATE"}`, `{"action":"NOPE"}`, `{"alarm":"CORRUPT"}`, `{"version":"3.6"}`, `{"PeerURLs":["x"]}`,
			`{"peerURLs":["x"]}`,
			`{"keys":true,"ID":"5"}`, `{"linearizable":true}`, `{"TTL":"3600","ID":"5"}`, `{"TTL":3600,"ID":6}`,
		} {
			if strings.HasSuffix(path, "keepalive") && !strings.Contains(" {} {}{} ", " "+body+" ") {
				continue // BC-71
			}
			if path == "/v3/auth/user/add" && strings.Contains(body, `"x"`) {
				continue // accepted, with a hash of each's own
			}
			if path == "/v3/lease/grant" && !strings.Contains(body, "TTL") {
				if !strings.Contains(body, "ID") {
					continue // each makes up its own id
				}
				// With the minimum TTL, the lease could expire on one server first while later cases list it.
				body = `{"TTL":3600,` + body[1:]
			}
			cases = append(cases, httpCase{"POST", path, body, nil})
		}
		for _, method := range []string{"GET", "HEAD", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE", "post", "X"} {
			cases = append(cases, httpCase{method, path, "", nil})
		}
		for _, other := range []string{path + "/", path + "?x=y", path + "?key=aw==", strings.ToUpper(path), "/" + path,
			path + "//", path + ":x", path + "%2f", "/v3alpha" + path[3:], "/v3beta" + path[3:], strings.Replace(path,
				"/v3/", "/v3//", 1), strings.Replace(path, "/v3/", "/v3/../v3/", 1), path + "%00"} {
			if !strings.Contains(other, "grant") {
				cases = append(cases, httpCase{"POST", other, "{}", nil})
			}
		}
	}
	compareHTTP(t, p, cases)
}

// What requests of clients look like, and headers of every kind.
func TestParityGatewayCalls(t *testing.T) {
	t.Parallel()
	p := pairUp(t, "--bcrypt-cost=4")
	const key = `"key":"aw=="`
	cases := []httpCase{}
	post := func(path, body string, headers ...string) {
		cases = append(cases, httpCase{"POST", path, body, headers})
	}
	post("/v3/kv/put", `{`+key+`,"value":"dg==","prev_kv":true}`)
	post("/v3/kv/put", `{`+key+`,"value":"d_8-","prevKv":true}`)
	post("/v3/kv/put", `{`+key+`,"value":"dg","lease":"9"}`)
	post("/v3/kv/put", `{`+key+`,"ignore_value":true}`)
	post("/v3/kv/put", `{`+key+`,"ignore_value":"true"}`)
	post("/v3/kv/put", `{`+key+`,"ignore_lease":true,"value":"eA=="}`)
	for _, more := range []string{
		``, `,"range_end":"AA=="`, `,"rangeEnd":"AA==","limit":"1"`, `,"limit":-1`, `,"revision":"99"`, `,"revision":2`,
		`,"sort_order":"DESCEND"`,
		`,"sort_order":2`, `,"sort_order":9`, `,"sort_order":"NOPE"`, `,"sort_target":"VALUE","sort_order":"ASCEND"`,
		`,"sort_target":-1`,
		`,"serializable":true`, `,"keys_only":true`, `,"count_only":true`, `,"min_mod_revision":"3"`,
		`,"max_create_revision":"-1"`, `,"limit":"1.0"`,
		`,"limit":"1e0"`, `,"limit":""`, `,"limit":null`, `,"limit":true`, `,"limit":{}`, `,"limit":[1]`,
	} {
		post("/v3/kv/range", `{`+key+more+`}`)
	}
	for _, body := range []string{
		`{"compare":[{` + key + `,"target":"VERSION","result":"GREATER","version":"0"}],"success":[{"request_range":{` +
			key + `}}],"failure":[{"requestDeleteRange":{` + key + `}}]}`,
		`{"compare":[{` + key + `,"target":"VALUE","value":"eA=="}],"success":[{"requestPut":{` +
			key + `,"value":"eQ=="}}]}`,
		`{"success":[{}]}`, `{"success":[null]}`, `{"success":[{"request_put":{},"request_range":{}}]}`,
		`{"success":{}}`, `{"compare":[{}]}`,
		`{"compare":[{` + key + `,"target":"NOPE","result":77}]}`,
		`{"success":[{"request_txn":{"success":[{"request_put":{` + key + `}}]}}]}`,
		`{"compare":[{` + key + `,"version":"1","value":"eA=="}]}`,
	} {
		post("/v3/kv/txn", body)
	}
	post("/v3/kv/compaction", `{"revision":"2","physical":true}`)
	post("/v3/kv/compaction", `{"revision":"2"}`)
	post("/v3/kv/compaction", `{"revision":"200"}`)
	post("/v3/kv/range", `{`+key+`,"revision":1}`)
	post("/v3/maintenance/hashkv", `{"revision":"1"}`)
	post("/v3/maintenance/hashkv", `{"revision":"-1"}`)
	post("/v3/maintenance/alarm", `{"action":"ACTIVATE","alarm":"NOSPACE","memberID":"7"}`)
	post("/v3/maintenance/alarm", `{}`)
	post("/v3/kv/put", `{`+key+`}`)
	post("/v3/lease/grant", `{"TTL":"5"}`)
	post("/v3/maintenance/status", `{}`)
	post("/v3/maintenance/alarm", `{"action":"DEACTIVATE","alarm":"NOSPACE","memberID":"7"}`)
	post("/v3/lease/grant", `{"TTL":"3600","ID":"7"}`)
	post("/v3/lease/grant", `{"TTL":"3600","ID":7}`)
	post("/v3/lease/grant", `{"TTL":"9000000001","ID":8}`)
	post("/v3/lease/keepalive", `{"ID":7}{"ID":"8"} {"ID":0}`)
	post("/v3/lease/revoke", `{"ID":"7"}`)
	post("/v3/lease/revoke", `{"ID":"7"}`)
	post("/v3/maintenance/downgrade", `{"action":"VALIDATE","version":"3.6"}`)
	post("/v3/maintenance/downgrade", `{"action":7}`)
	post("/v3/maintenance/transfer-leadership", `{"targetID":"1"}`)
	addUsers(post)
	cases = append(cases, withHeaders()...)
	post("/v3/kv/put", `{"key":"`+strings.Repeat("aaaa", 500000)+`"}`)   // above the limit of an entry
	post("/v3/kv/range", `{"key":"`+strings.Repeat("aaaa", 800000)+`"}`) // above the limit of a message
	post("/v3/kv/range", strings.Repeat("[", 20000))
	post("/v3/kv/txn", strings.Repeat(`{"success":[{"request_txn":`, 3000))
	post("/v3/kv/txn", strings.Repeat(`{"success":[{"request_txn":`, 300)+"{}"+strings.Repeat(`}]}`, 300))
	compareHTTP(t, p, cases)
	authed(t, p)
}

// authed compares the gateway's handling of tokens.
func authed(t *testing.T, p *pair) {
	t.Helper()
	compareHTTP(t, p, []httpCase{{"POST", "/v3/auth/enable", "{}", nil}})
	login := func(s *party) string {
		a := s.plain(t.Context(), "POST", "/v3/auth/authenticate", `{"name":"root","password":"p"}`)
		var r struct{ Token string }
		if err := json.Unmarshal([]byte(a.body), &r); err != nil || r.Token == "" {
			t.Errorf("%s: login: %v", s.Program, a)
		}
		return r.Token
	}
	refToken, gotToken := both(p, login)
	for _, h := range [][]string{
		nil, {"Authorization", "%s"}, {"Authorization", "Bearer %s"}, {"Authorization", "bearer %s"},
		{"Grpc-Metadata-Token", "%s"},
		{"Grpc-Metadata-Token", "Bearer %s"}, {"Grpc-Metadata-Authorization", "%s"}, {"Token", "%s"}, {"Authorization",
			"Basic %s"},
		{"Authorization", ""}, {"Authorization", "%s", "Grpc-Metadata-Token", "x"}, {"Authorization", "x",
			"Grpc-Metadata-Token", "%s"},
		{"Authorization", "x", "Authorization", "%s"}, {"Authorization", "%s", "Authorization", "x"}, {"Cookie",
			"token=%s"},
	} {
		for _, c := range []httpCase{
			{"POST", "/v3/kv/range", `{"key":"aw=="}`, nil}, {"POST", "/v3/maintenance/status", `{}`, nil}, {"POST",
				"/v3/auth/status", `{}`, nil},
			{"POST", "/v3/auth/user/list", `{}`, nil}, {"POST", "/v3/lease/keepalive", `{"ID":"4"}`, nil}, {"POST",
				"/v3/auth/user/get", `{"name":"nobody"}`, nil},
			{"POST", "/v3/auth/authenticate", `{"name":"root","password":"wrong"}`, nil}, {"POST", "/v3/auth/authenticate",
				`{}`, nil},
			{"GET", "/health", "", nil}, {"GET", "/readyz", "", nil}, {"POST", "/v3/kv/txn", `{}`, nil}, {"POST",
				"/v3/maintenance/defragment", `{}`, nil},
		} {
			ref, got := both(p, func(s *party) httpAnswer {
				token := gotToken
				if s == p.ref {
					token = refToken
				}
				filled := slices.Clone(h)
				for i := range filled {
					filled[i] = strings.ReplaceAll(filled[i], "%s", token)
				}
				return s.plain(t.Context(), c.method, c.path, c.body, filled...)
			})
			if ref != got {
				t.Errorf("%s %q\nreference: %+v\nsluice:    %+v", c.path, h, ref, got)
			}
		}
	}
}
