package peer

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/wait"
)

// etcd is a peer that does as the test says.
type etcd struct {
	*httptest.Server
	id     uint64
	stream func(http.ResponseWriter, *http.Request) // nil: 200 and silence until the test ends
	post   func(http.ResponseWriter, *http.Request, []byte)
	dials  atomic.Int64
	mu     sync.Mutex
	posted []*raftpb.Message
	quit   chan struct{}
}

func newEtcd(t *testing.T, id uint64) *etcd {
	e := &etcd{id: id, quit: make(chan struct{})}
	e.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/raft/probing":
			fmt.Fprintf(w, `{"OK":true,"Now":%q}`, time.Now().Format(time.RFC3339Nano))
		case strings.HasPrefix(r.URL.Path, "/raft/stream/"):
			e.dials.Add(1)
			if e.stream != nil {
				e.stream(w, r)
				return
			}
			e.open(w)
			<-e.quit
		default:
			b, err := io.ReadAll(r.Body)
			if err != nil {
				return
			}
			if e.post != nil {
				e.post(w, r, b)
				return
			}
			m, err := wire.DecodeMessage(b)
			if err != nil {
				t.Errorf("posted %x: %v", b, err)
			}
			e.mu.Lock()
			e.posted = append(e.posted, m)
			e.mu.Unlock()
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	t.Cleanup(func() {
		close(e.quit)
		e.CloseClientConnections()
		e.Close()
	})
	return e
}

// open answers 200 as etcd does.
func (e *etcd) open(w http.ResponseWriter) {
	w.Header().Set("X-Server-Version", "3.7.3")
	w.Header().Set("X-Etcd-Cluster-Id", hex(cluster))
	w.WriteHeader(http.StatusOK)
	w.(http.Flusher).Flush()
}

func (e *etcd) member() Member { return Member{ID: e.id, URLs: []string{e.URL}} }

func know(n *node, ms ...Member) { n.SetMembership(Membership{Members: append(ms, n.member())}) }

// TestDiallerRequest: path and headers of a dialled stream, as on etcd's connections.
func TestDiallerRequest(t *testing.T) {
	n, e := newNode(t, 0x0a), newEtcd(t, 0xe)
	got := make(chan *http.Request, 100)
	e.stream = func(w http.ResponseWriter, r *http.Request) {
		got <- r
		e.open(w)
		<-e.quit
	}
	know(n, e.member())
	paths := map[string]bool{}
	for range 2 {
		r := <-got
		paths[r.URL.Path] = true
		for k, v := range map[string]string{
			"X-Server-From": "a", "X-Server-Version": "3.7.3", "X-Min-Cluster-Version": "3.0.0",
			"X-Etcd-Cluster-Id": "c1", "X-Peerurls": n.url, "X-Raft-To": "e",
		} {
			if r.Header.Get(k) != v {
				t.Errorf("%s: %q, want %q", k, r.Header.Get(k), v)
			}
		}
	}
	if !paths["/raft/stream/msgapp/a"] || !paths["/raft/stream/message/a"] {
		t.Errorf("dialled %v", paths)
	}
}

// request sends one raw request to a node's handler.
func request(t *testing.T, n *node, method, path string, body []byte, change func(http.Header)) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, n.url+path, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for k, v := range map[string]string{
		"X-Server-From": "e", "X-Server-Version": "3.7.3", "X-Min-Cluster-Version": "3.0.0",
		"X-Etcd-Cluster-Id": hex(cluster), "X-Raft-To": hex(n.id),
	} {
		r.Header.Set(k, v)
	}
	if change != nil {
		change(r.Header)
	}
	client := http.Client{Timeout: patience}
	resp, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	if resp.StatusCode == 200 && strings.HasPrefix(path, "/raft/stream") {
		return resp, ""
	}
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(b)
}

// TestHandlerRefusals: every refusal of contract 11.3 to 11.7 with its status and text. Every stream reply carries
// version and cluster.
func TestHandlerRefusals(t *testing.T) {
	n, e := newNode(t, 0xa), newEtcd(t, 0xe)
	n.SetMembership(Membership{Members: []Member{n.member(), e.member()}, Removed: []uint64{0xdead}})
	set := func(k, v string) func(http.Header) {
		return func(h http.Header) {
			if h.Del(k); v != "" {
				h.Set(k, v)
			}
		}
	}
	msg := func(m *raftpb.Message) []byte { return wire.AppendMessage(nil, m) }
	snap := func(m *raftpb.Message, db string) []byte {
		var g gather
		g.message(m)
		return append(g.buf, db...)
	}
	for _, c := range []struct {
		name, method, path string
		body               []byte
		change             func(http.Header)
		status             int
		text               string
	}{
		{"stream ok", "GET", "/raft/stream/msgapp/e", nil, nil, 200, ""},
		{"method", "POST", "/raft/stream/msgapp/e", nil, nil, 405, "Method Not Allowed\n"},
		{"path", "GET", "/raft/stream/other/e", nil, nil, 404, "invalid path\n"},
		{"no kind", "GET", "/raft/stream/", nil, nil, 404, "invalid path\n"},
		{"id", "GET", "/raft/stream/message/xyz", nil, nil, 404, "invalid from\n"},
		{"removed", "GET", "/raft/stream/message/dead", nil, nil, 410, "removed member\n"},
		{"unknown", "GET", "/raft/stream/message/f00", nil, nil, 404, "error sender not found\n"},
		{"to", "GET", "/raft/stream/message/e", nil, set("X-Raft-To", "b"), 412, "to field mismatch\n"},
		{"no version", "GET", "/raft/stream/message/e", nil, set("X-Server-Version", ""), 412, "incompatible version\n"},
		{"malformed", "GET", "/raft/stream/message/e", nil, set("X-Server-Version", "x"), 412, "incompatible version\n"},
		{"min malformed", "POST", "/raft", nil, set("X-Min-Cluster-Version", "3.x.0"), 412, "incompatible version\n"},
		{"min above", "GET", "/raft/stream/message/e", nil, set("X-Min-Cluster-Version", "3.8.0"), 412,
			"incompatible version\n"},
		{"newer", "GET", "/raft/stream/message/e", nil, set("X-Server-Version", "3.8.1"), 200, ""},
		{"cluster", "GET", "/raft/stream/message/e", nil, set("X-Etcd-Cluster-Id", "c2"), 412, "cluster ID mismatch\n"},
		{"no cluster", "POST", "/raft", nil, set("X-Etcd-Cluster-Id", ""), 412, "cluster ID mismatch\n"},
		{"cluster text", "POST", "/raft", nil, set("X-Etcd-Cluster-Id", "00c1"), 412, "cluster ID mismatch\n"},

		{"post ok", "POST", "/raft", msg(msgBeat(0xe, 0xa, 1)), nil, 204, ""},
		{"post method", "GET", "/raft", nil, nil, 405, "Method Not Allowed\n"},
		{"garbage", "POST", "/raft", []byte("\xff"), nil, 400, "error unmarshalling raft message\n"},
		{"to another", "POST", "/raft", msg(msgBeat(0xe, 0xb, 1)), nil, 500, "error processing raft message\n"},
		{"from removed", "POST", "/raft", msg(msgBeat(0xdead, 0xa, 1)), nil, 500, "error processing raft message\n"},
		{"snapshot here", "POST", "/raft", msg(msgSnap(0xe, 0xa, 5)), nil, 500, "error processing raft message\n"},
		{"local type", "POST", "/raft", msg(&raftpb.Message{Type: raftpb.MsgStorageAppend.Enum(),
			From: new(uint64(0xe)), To: new(uint64(0xa))}), nil, 500, "error processing raft message\n"},
		{"from nobody", "POST", "/raft", msg(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(0xa))}),
			nil, 500, "error processing raft message\n"},

		{"snap ok", "POST", "/raft/snapshot", snap(msgSnap(0xe, 0xa, 5), "database"), nil, 204, ""},
		{"snap method", "GET", "/raft/snapshot", nil, nil, 405, "Method Not Allowed\n"},
		{"snap short", "POST", "/raft/snapshot", []byte("abc"), nil, 400,
			"failed to decode raft message (unexpected EOF)\n"},
		{"snap long", "POST", "/raft/snapshot", []byte("\x7fxxxxxxx"), nil, 400, "failed to decode raft message ("},
		{"snap type", "POST", "/raft/snapshot", snap(msgBeat(0xe, 0xa, 1), ""), nil, 400, "wrong raft message type\n"},
		{"snap to", "POST", "/raft/snapshot", snap(msgSnap(0xe, 0xb, 5), ""), nil, 500, "failed to process raft message ("},
		{"snap 0", "POST", "/raft/snapshot", snap(msgSnap(0xe, 0xa, 0), ""), nil, 500, "failed to process raft message ("},
		{"snap cluster", "POST", "/raft/snapshot", nil, set("X-Etcd-Cluster-Id", "c2"), 412, "cluster ID mismatch\n"},

		{"below", "POST", "/raft/other", nil, nil, 404, "404 page not found\n"},
		{"call of etcd", "POST", "/sluice/x", nil, nil, 404, "404 page not found\n"},
		{"unknown call", "POST", "/sluice/x", nil, set(headerSluice, "1"), 404, "404 page not found\n"},
		{"call cluster", "POST", "/sluice/x", nil, func(h http.Header) {
			h.Set(headerSluice, "1")
			h.Set("X-Etcd-Cluster-Id", "c2")
		}, 412, "cluster ID mismatch\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			resp, text := request(t, n, c.method, c.path, c.body, c.change)
			if resp.StatusCode != c.status || !strings.HasPrefix(text, c.text) || c.text == "" && text != "" {
				t.Errorf("%d %q, want %d %q", resp.StatusCode, text, c.status, c.text)
			}
			if c.status == 405 && resp.Header.Get("Allow") == "" {
				t.Error("no Allow")
			}
			if strings.HasPrefix(c.path, "/raft/stream") && c.status != 405 &&
				(resp.Header.Get("X-Server-Version") != "3.7.3" || resp.Header.Get("X-Etcd-Cluster-Id") != hex(cluster)) {
				t.Errorf("headers %v", resp.Header)
			}
		})
	}
	if got := n.files.get(5); string(got) != "database" {
		t.Errorf("saved %q", got)
	}
}

// TestPipelineUntilStreams: with no stream attached messages are posted, one by one, with etcd's headers; once the
// message stream is up it takes MsgApp too.
func TestPipelineUntilStreams(t *testing.T) {
	n, e := newNode(t, 0xa), newEtcd(t, 0xe)
	know(n, e.member())
	n.Send(0xe, list(msgBeat(0xa, 0xe, 3)))
	n.Send(0xe, list(msgApp(0xa, 0xe, 3, 1, 1, "x")))
	wait.For(t, "posted messages", func() bool { e.mu.Lock(); defer e.mu.Unlock(); return len(e.posted) == 2 })
	resp, _ := request(t, n, "GET", "/raft/stream/message/e", nil, nil)
	wait.For(t, "attached stream", func() bool { return n.known.Load().peers[0xe].streams[messages].Load() != nil })
	want := list(msgApp(0xa, 0xe, 3, 2, 2, "y"), msgBeat(0xa, 0xe, 3))
	d := decoder{r: bufio.NewReader(resp.Body), kind: messages}
	for _, m := range want {
		n.Send(0xe, list(m))
		got, _, err := d.next()
		for err == nil && got == nil {
			got, _, err = d.next()
		}
		if err != nil || !sameToReaders(got, m) {
			t.Errorf("%v %v, want %v", got, err, m)
		}
	}
}

// TestPostAnswers: what the answers to a post mean.
func TestPostAnswers(t *testing.T) {
	for _, c := range []struct {
		status               int
		cluster              string
		removed, unreachable bool
	}{
		{204, "c1", false, false},
		{403, "c1", true, false},
		{403, "c2", false, true},
		{412, "c1", false, true},
		{500, "c1", false, true},
		{200, "c1", false, true},
	} {
		t.Run(fmt.Sprint(c.status, c.cluster), func(t *testing.T) {
			n, e := newNode(t, 0xa), newEtcd(t, 0xe)
			e.stream = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotFound) }
			var posts atomic.Int64
			e.post = func(w http.ResponseWriter, _ *http.Request, _ []byte) {
				posts.Add(1)
				w.Header().Set("X-Etcd-Cluster-Id", c.cluster)
				w.WriteHeader(c.status)
			}
			know(n, e.member())
			n.Send(0xe, list(msgBeat(0xa, 0xe, 1)))
			switch {
			case c.removed:
				n.inbox.event(t, "removal", func(in Input) bool { return in.Removed })
			case c.unreachable:
				n.inbox.event(t, "report", func(in Input) bool { return in.Unreachable == 0xe })
			default:
				wait.For(t, "post", func() bool { return posts.Load() == 1 })
			}
		})
	}
}
