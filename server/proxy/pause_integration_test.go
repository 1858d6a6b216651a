//go:build integration || long

package proxy

import (
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit/wait"
)

func TestPausedClientCostsNoTrafficAndMissesNothing(t *testing.T) {
	const watchers, keys, writes, valueBytes = 100, 20, 400, 50_000
	// Each watcher has one key, so that the test need not read the 20 MB a hundred times.
	for name, end := range map[string]func(i int) string{
		"equal watches":    func(int) string { return "/" },
		"distinct watches": func(i int) string { return fmt.Sprint("/", i) },
	} {
		t.Run(name, func(t *testing.T) {
			member := startMember(t)
			upstream := startRelay(t, member)
			p, address := startProxy(t, upstream.address, nil)
			c, paused, other := connect(t, member), openWatch(t, address), openWatch(t, address)
			first := put(t, c, "other", "v") + 1
			next := make([]int64, watchers)
			for i := range watchers {
				key := fmt.Sprintf("%02d", i%keys)
				paused.create(&pb.WatchCreateRequest{Key: []byte(key), RangeEnd: []byte(key + end(i))})
				next[i] = first + int64(i%keys)
			}
			other.create(&pb.WatchCreateRequest{Key: []byte("other")})
			for i := range writes {
				put(t, c, fmt.Sprintf("%02d", i%keys), strings.Repeat("x", valueBytes))
			}
			now := put(t, c, "other", "v")
			other.event()
			other.requestProgress()
			if r := other.next(); r.WatchId != -1 || r.Header.Revision != now {
				t.Errorf("the other client got %v, want progress at revision %d", r, now)
			}
			if got := upstream.bytes.Load(); got > writes*valueBytes*3/4 {
				t.Fatalf("the proxy has received %d bytes for a client that does not read", got)
			}
			wait.For(t, "the end of the paused client's feeds", func() bool { return p.hub.feeds() == 1 })

			paused.requestProgress()
			for events := 0; events < watchers*writes/keys; {
				r := paused.next()
				if len(r.Events) == 0 {
					t.Fatalf("got %v after %d events", r, events)
				}
				for _, e := range r.Events {
					if e.Kv.ModRevision != next[r.WatchId] {
						t.Fatalf("watcher %d: revision %d, want %d", r.WatchId, e.Kv.ModRevision, next[r.WatchId])
					}
					next[r.WatchId] += keys
					events++
				}
			}
			if r := paused.next(); r.WatchId != -1 || r.Header.Revision != now {
				t.Errorf("got %v, want progress at revision %d", r, now)
			}
		})
	}
}
