//go:build long && !race

// Under the race detector sync.Pool drops items at random, so allocation counts are meaningless.

package cli

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// Bounds the daemon's total allocations per put and get, with 64 clients on 8 connections. The grpc-go transport adds
// about 50 to each. Idle watches must add none.
func TestAllocationsPerRequest(t *testing.T) {
	p := launch(t, t.TempDir(), nil, "http")
	p.await("successfully notified init daemon")
	var clients [8]*clientv3.Client
	for i := range clients {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{p.client}, Logger: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		clients[i] = c
	}
	drive(t, clients[:], 5000, put) // fills the store, and the daemon's pools
	for _, watches := range []int{0, 2000} {
		for n := range watches {
			idleWatch(t, clients[n%len(clients)])
		}
		for _, c := range []struct {
			name string
			do   request
			most float64
		}{{"put", put, 32}, {"get", get, 8}} {
			drive(t, clients[:], 1000, c.do)
			const requests = 10_000
			first := p.mallocs()
			before := p.mallocs() // the difference is a scrape's own
			drive(t, clients[:], requests, c.do)
			got := (p.mallocs() - before - (before - first)) / requests
			t.Logf("%s, %d idle watches: %.1f allocations", c.name, watches, got)
			if got > c.most {
				t.Errorf("%.1f allocations per %s with %d idle watches, at most %.0f are due", got, c.name, watches, c.most)
			}
		}
	}
}

type request func(context.Context, *clientv3.Client, string) error

func put(ctx context.Context, c *clientv3.Client, key string) error {
	_, err := c.Put(ctx, key, strings.Repeat("v", 256))
	return err
}

func get(ctx context.Context, c *clientv3.Client, key string) error {
	_, err := c.Get(ctx, key)
	return err
}

// drive makes requests, 64 at a time.
func drive(t *testing.T, clients []*clientv3.Client, requests int64, do request) {
	t.Helper()
	var begun atomic.Int64
	var all sync.WaitGroup
	for worker := range 64 {
		all.Go(func() {
			for n := begun.Add(1); n <= requests; n = begun.Add(1) {
				key := fmt.Sprintf("/registry/things/%08d", n*7919%5000)
				if err := do(t.Context(), clients[worker%len(clients)], key); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
}

// idleWatch opens a watch stream of its own, on a key that nobody writes.
func idleWatch(t *testing.T, c *clientv3.Client) {
	t.Helper()
	w, err := pb.NewWatchClient(c.ActiveConnection()).Watch(t.Context())
	if err == nil {
		err = w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: []byte("idle")},
		}})
	}
	if err == nil {
		_, err = w.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// mallocs is how many objects the daemon has allocated.
func (p *process) mallocs() float64 {
	p.t.Helper()
	_, text := p.get(http.DefaultClient, "GET", "/metrics", "")
	_, rest, _ := strings.Cut(text, "\ngo_memstats_mallocs_total ")
	number, _, _ := strings.Cut(rest, "\n")
	n, err := strconv.ParseFloat(number, 64)
	if err != nil {
		p.t.Fatalf("the scrape has no count of allocations: %v", err)
	}
	return n
}
