//go:build integration || long

package conformance

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit/wait"
)

func posted(path, format string, args ...any) httpCase {
	return httpCase{"POST", "/v3/" + path, fmt.Sprintf(format, args...), nil}
}

func sameHTTPForms(t *testing.T, p *pair, cases ...httpCase) {
	t.Helper()
	for _, c := range cases {
		what := fmt.Sprintf("%s %s %q %s", c.method, c.path, c.headers, c.body)
		sameForm(t, p, what, func(s *party) wireForm { return s.httpForm(t.Context(), c) })
	}
}

// keyCalls are what clients do with keys and locks. Their responses have every kind of revision.
func keyCalls() []httpCase {
	key := fmt.Sprintf(`"key":%q`, b64("k"))
	return []httpCase{
		posted("lease/grant", `{"TTL":3600,"ID":7}`),
		posted("kv/put", `{%s,"value":"dg==","lease":7}`, key),
		posted("kv/put", `{%s,"value":"/+8=","lease":7,"prev_kv":true}`, key),
		posted("kv/range", `{%s}`, key),
		posted("kv/range", `{%s,"count_only":true}`, key),
		posted("kv/txn", `{"compare":[{%s,"version":2}],"success":[{"request_range":{%[1]s}},{"request_put":{%[1]s}}]}`,
			key),
		posted("kv/deleterange", `{%s,"prev_kv":true}`, key),
		posted("lock/lock", `{"name":%q,"lease":7}`, b64("lock")),
		posted("election/campaign", `{"name":%q,"lease":7,"value":"dg=="}`, b64("election")),
		posted("election/leader", `{"name":%q}`, b64("election")),
		posted("lease/keepalive", `{"ID":7}{"ID":8}`),
		posted("lease/revoke", `{"ID":7}`),
	}
}

func TestFormOfJSONResponses(t *testing.T) {
	t.Parallel()
	p := pairUp(t, "--bcrypt-cost=4")
	cases := append(keyCalls(), posted("kv/compaction", `{"revision":2,"physical":true}`))
	for _, path := range gatewayPaths() {
		if path != "/v3/lease/grant" { // it would grant a lease that expires
			cases = append(cases, httpCase{"POST", path, "{}", nil}, httpCase{"GET", path, "", nil},
				httpCase{"OPTIONS", path, "", nil}, httpCase{"POST", path, "{}", []string{"TE", "trailers"}})
		}
	}
	addUsers(func(path, body string, headers ...string) {
		cases = append(cases, httpCase{"POST", path, body, headers})
	})
	for _, c := range withHeaders() {
		// These change the request's own framing, race with the call, or are no valid name.
		skipped := []string{"Host", "Expect", "Transfer-Encoding", "Grpc-Timeout", "Grpc-Metadata-:path"}
		if !slices.Contains(skipped, c.headers[0]) {
			cases = append(cases, c)
		}
	}
	for _, path := range []string{"/health", "/livez", "/readyz", "/readyz/non_learner?verbose", "/version", "/v3/x"} {
		cases = append(cases, httpCase{"GET", path, "", nil})
	}
	awaitStorageVersion(t, p.ref.Daemon)
	sameHTTPForms(t, p, cases...)
	sameHTTPForms(t, p, posted("lease/grant", `{"TTL":3600}`), posted("lease/leases", `{}`),
		posted("kv/range", `{"key":"<&>"}`), posted("kv/range", `{`), posted("auth/enable", `{}`),
		posted("auth/authenticate", `{"name":"root","password":"p"}`), posted("kv/range", `{"key":"aw=="}`),
		posted("lease/keepalive", `{"ID":7}`), posted("maintenance/snapshot", `{}`))
}

// streams is one call over HTTP and over a websocket, on both servers.
type streams struct {
	what                 string
	refHTTP, gotHTTP     *rawConn
	refSocket, gotSocket *rawConn
}

// expect compares the form of the next n messages.
func (s *streams) expect(t *testing.T, n int, step string) {
	t.Helper()
	s.refHTTP.chunks(n)
	s.gotHTTP.chunks(n)
	expectForm(t, s.what+" over HTTP, "+step, s.refHTTP.form, s.gotHTTP.form)
	s.refHTTP.form, s.gotHTTP.form = nil, nil
	if s.refSocket != nil {
		s.expectFrames(t, n, step)
	}
}

func (s *streams) expectFrames(t *testing.T, n int, step string) {
	t.Helper()
	s.refSocket.frames(n)
	s.gotSocket.frames(n)
	expectForm(t, s.what+" over a websocket, "+step, s.refSocket.form, s.gotSocket.form)
	s.refSocket.form, s.gotSocket.form = nil, nil
}

func openStreams(ctx context.Context, p *pair, c httpCase, websocket bool) *streams {
	s := &streams{what: c.path + " " + c.body}
	s.refHTTP, s.gotHTTP = both(p, func(s *party) *rawConn { return s.request(ctx, c) })
	if websocket {
		s.refSocket, s.gotSocket = both(p, func(s *party) *rawConn { return s.upgrade(ctx, c.path, c.body) })
	}
	return s
}

// OpenStack's etcd3gw parses each chunk of a stream by itself.
func TestFormOfJSONStreamsAndLargeResponses(t *testing.T) {
	t.Parallel()
	p, ctx := pairUp(t), wait.Context(t)
	const prefix = `"key":"YS8=","range_end":"YTA="`
	watch := openStreams(ctx, p, posted("watch", `{"create_request":{%s,"prev_kv":true}}`, prefix), true)
	watch.expect(t, 1, "its creation")
	for i, size := range []int{1, 1000, 3000, 100_000, 1_000_000, 1_000_000, 1_000_000} {
		key, value := b64(fmt.Sprint("a/", i)), b64(strings.Repeat("v", size))
		sameHTTPForms(t, p, posted("kv/put", `{"key":%q,"value":%q}`, key, value))
		watch.expect(t, 1, fmt.Sprint("a value of ", size, " bytes"))
		if size < 1_000_000 {
			sameHTTPForms(t, p, posted("kv/range", `{%s}`, prefix))
		}
	}
	sameHTTPForms(t, p, posted("kv/range", `{%s}`, prefix), posted("kv/deleterange", `{%s,"prev_kv":true}`, prefix))
	watch.expect(t, 1, "a deletion of 3 MB")
	expectWholeResponses(t, p.got.request(ctx, posted("watch", `{"create_request":{%s,"start_revision":2}}`, prefix)))
	openStreams(ctx, p, posted("maintenance/snapshot", `{}`), false).expect(t, 1, "its first message")

	sameHTTPForms(t, p, posted("lease/grant", `{"TTL":3600,"ID":7}`), posted("kv/compaction", `{"revision":5}`),
		posted("election/campaign", `{"name":"ZQ==","lease":7,"value":%q}`, b64(strings.Repeat("v", 200_000))))
	openStreams(ctx, p, posted("election/observe", `{"name":"ZQ=="}`), false).expect(t, 1, "a large value")
	openStreams(ctx, p, posted("lease/keepalive", `{"ID":7}`), true).expect(t, 1, "a renewal")
	openStreams(ctx, p, posted("watch", `{"create_request":{%s,"start_revision":2}}`, prefix), true).
		expect(t, 2, "a compacted revision")

	watch.refSocket.send(`{"progress_request":{}}`)
	watch.gotSocket.send(`{"progress_request":{}}`)
	watch.expectFrames(t, 1, "a progress request")
}

// expectWholeResponses reads a watch up to a deletion. A watcher that is catching up gets smaller responses than from
// etcd (see "Watches" in docs/differences.md), but each is one chunk.
func expectWholeResponses(t *testing.T, w *rawConn) {
	t.Helper()
	for chunk := []byte(nil); !bytes.Contains(chunk, []byte(`"DELETE"`)); {
		chunk = w.chunk()
		if !json.Valid(chunk) {
			t.Fatalf("a chunk is no whole response: %.900q", w.form)
		}
	}
}

// APISIX converts a revision to a Lua number, and prints it again with 14 digits.
func TestFormOfNumbersAfterARestore(t *testing.T) {
	t.Parallel()
	ref := &party{Daemon: etcd(t)}
	start(t, ref.Daemon)
	snapshot, err := connect(t, ref.Daemon).Snapshot(wait.Context(t))
	succeeds(t)(snapshot, err)
	data, err := io.ReadAll(snapshot)
	path := filepath.Join(t.TempDir(), "saved.db")
	succeeds(t)(nil, errors.Join(err, snapshot.Close(), os.WriteFile(path, data, 0o600)))
	got := &party{Daemon: sluice(t, "--initial-cluster-state=auto", "--initial-restore="+path, "--cors=*")}
	start(t, got.Daemon)
	if revision := attach(t, got.Daemon).get(t, "k").Header.Revision; revision <= 1 {
		t.Fatalf("the restore has left the revision at %d", revision)
	}
	for _, c := range append(keyCalls(), posted("cluster/member/list", `{}`)) {
		sameForm(t, &pair{ref, got}, c.path+" "+c.body, func(s *party) wireForm {
			f := s.httpForm(t.Context(), c)
			for i := range f {
				f[i] = maskNumbers(anyRevision, f[i])
			}
			return f
		})
	}
}
