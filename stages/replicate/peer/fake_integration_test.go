//go:build integration || long

package peer

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"sluice/tests/testkit/wait"
)

// TestDiallerAnswers: what the answers to a dialled stream do. Only 410 of our own cluster, with a version that
// supports streams, means that this member was removed; nothing else ends it, also not what ends etcd.
func TestDiallerAnswers(t *testing.T) {
	for _, c := range []struct {
		name, version, cluster string
		status                 int
		body                   string
		removed, up            bool
	}{
		{name: "ok", version: "3.7.3", status: 200, up: true},
		{name: "removed", version: "3.7.3", status: 410, body: "removed member", removed: true},
		{name: "removed, older", version: "3.5.0", status: 410, removed: true},
		{name: "removed without version", status: 410},
		{name: "removed by another cluster", version: "3.7.3", cluster: "dead", status: 410},
		{name: "malformed version", version: "three.seven", status: 200},
		{name: "malformed version and status", version: "3.7", status: 410},
		{name: "no version", status: 200},
		{name: "old version", version: "2.3.8", status: 200},
		{name: "another cluster", version: "3.7.3", cluster: "dead", status: 200},
		{name: "not found", version: "3.7.3", status: 404, body: "error sender not found"},
		{name: "mismatch", version: "3.7.3", status: 412, body: "cluster ID mismatch"},
		{name: "incompatible", version: "3.7.3", status: 412, body: "incompatible version"},
		{name: "error", version: "3.7.3", status: 500},
		{name: "redirect", version: "3.7.3", status: 307},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, e := newNode(t, 0xa), newEtcd(t, 0xe)
			id := c.cluster
			if id == "" {
				id = hex(cluster)
			}
			var followed atomic.Bool
			e.stream = func(w http.ResponseWriter, r *http.Request) {
				if strings.HasSuffix(r.URL.RawQuery, "followed") {
					followed.Store(true)
				}
				if c.version != "" {
					w.Header().Set("X-Server-Version", c.version)
				}
				w.Header().Set("X-Etcd-Cluster-Id", id)
				w.Header().Set("Location", r.URL.Path+"?followed")
				w.WriteHeader(c.status)
				_, _ = fmt.Fprintln(w, c.body)
				w.(http.Flusher).Flush()
				if c.status == 200 {
					<-e.quit
				}
			}
			know(n, e.member())
			if c.up {
				wait.For(t, "active peer", func() bool { return !n.ActiveSince(0xe).IsZero() })
				if n.Sluice(0xe) {
					t.Error("etcd taken for Sluice")
				}
				return
			}
			if c.removed {
				n.inbox.event(t, "removal", func(in Input) bool { return in.Removed && in.To == 0xe })
			}
			wait.For(t, "second attempt", func() bool { return e.dials.Load() >= 6 })
			if !n.ActiveSince(0xe).IsZero() || followed.Load() {
				t.Error("took the stream")
			}
			told := 0
			for _, in := range n.inbox.await(t, "", func([]Input) bool { return true }) {
				if in.Removed {
					told++
				}
			}
			if c.removed != (told == 1) || told > 1 {
				t.Errorf("told %d times of a removal", told)
			}
		})
	}
}

// TestStreamBytes: what a dialling etcd reads from a stream: version and cluster at once, then frames and a link
// heartbeat. A second stream of the kind replaces the first.
func TestStreamBytes(t *testing.T) {
	n, e := newNode(t, 0xa), newEtcd(t, 0xe)
	know(n, e.member())
	first, _ := request(t, n, "GET", "/raft/stream/msgapp/e", nil, nil)
	wait.For(t, "attached stream", func() bool { return n.known.Load().peers[0xe].streams[app].Load() != nil })
	m := msgApp(0xa, 0xe, 2, 7, 7, "one", "two")
	n.Send(0xe, list(m))
	d := decoder{r: bufio.NewReader(first.Body), kind: app, from: 0xa, to: 0xe}
	if got, _, err := d.next(); err != nil || !sameToReaders(got, m) {
		t.Fatalf("%v %v", got, err)
	}
	second, _ := request(t, n, "GET", "/raft/stream/msgapp/e", nil, nil)
	if _, err := first.Body.Read(make([]byte, 1)); err == nil {
		t.Error("the first stream lives on")
	}
	d = decoder{r: bufio.NewReader(second.Body), kind: app, from: 0xa, to: 0xe}
	if got, n, err := d.next(); got != nil || n != 1 || err != nil {
		t.Errorf("%v %d %v, want a link heartbeat", got, n, err)
	}
}
