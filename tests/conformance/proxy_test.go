//go:build integration || long

package conformance

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

var proxyFlag = flag.Bool("proxy", false, "go through grpc-proxy; without -run, run the watch and lease tests")

var etcdProxyFlag = flag.Bool("etcd-proxy", false, "like -proxy, with etcd's grpc-proxy")

// proxyTests matches the watch and lease tests. TestLeaseCallsWithOutdatedTokens is left out: it compares what the
// members of a mixed cluster apply, over their own connections.
const proxyTests = `^Test(BC(1[678]|2[1-9]|3[0-468]|4[126]|52|81)(Fragments|Cluster)?|Lease(Expiry|Order|Renewal.*)|` +
	`MassExpiry|RenewalsOfMixedClusters|RandomWatchStream|Watch.*|Waiter.*|ConcurrencyRecipes)$`

// etcdProxyTests is those that etcd's proxy can pass. In front of etcd too, it ignores progress requests, fragments and
// chosen watch IDs, ends slow streams, responds differently to renewals, and is never healthy under authentication.
const etcdProxyTests = `^Test(BC(1[67]|2[346-9]|3[0-268]|41)|BC3[46]Cluster|Lease(Expiry|Order)|MassExpiry|` +
	`WatchAfterPut|ConcurrencyRecipes)$`

func selectProxyTests() {
	tests := proxyTests
	if *etcdProxyFlag {
		*proxyFlag, tests = true, etcdProxyTests
	}
	if run := flag.Lookup("test.run").Value; *proxyFlag && run.String() == "" {
		if err := run.Set(tests); err != nil {
			panic(err)
		}
	}
}

// scaled returns n, or a fifth of it with -proxy, where every request costs about twice as much.
func scaled(n int) int {
	if *proxyFlag {
		return n / 5
	}
	return n
}

// entry returns where clients of d connect: d itself, or with -proxy a new proxy in front of it.
func entry(t *testing.T, d *process.Daemon) *process.Daemon {
	t.Helper()
	if !*proxyFlag {
		return d
	}
	return startProxy(t, d)
}

func startProxy(t *testing.T, d *process.Daemon) *process.Daemon {
	t.Helper()
	flags := []string{"--max-send-bytes=16777216"} // the member's limit applies
	for _, f := range d.Extra {
		if strings.HasPrefix(f, "--max-concurrent-streams=") {
			flags = append(flags, f)
		}
	}
	proxy, err := d.GRPCProxy(flags...)
	if err != nil {
		t.Fatal(err)
	}
	proxy.Program = testkit.Sluice(t)
	if *etcdProxyFlag {
		proxy.Program = need.Oracle(t).Etcd
	}
	if d.TLS != nil {
		proxy.Extra = append(proxy.Extra, "--insecure-skip-tls-verify", "--auto-tls", "--data-dir="+t.TempDir())
		proxy.Client, proxy.TLS = strings.Replace(proxy.Client, "http:", "https:", 1), d.TLS
	}
	start(t, proxy)
	return proxy
}

func (w watchStream) expectProgress(id, revision int64) {
	w.t.Helper()
	if r := w.next(); r.WatchId != id || r.Created || r.Canceled || len(r.Events) > 0 || r.Header.Revision != revision {
		w.t.Fatalf("got %v, want progress of watcher %d at revision %d", r, id, revision)
	}
}

func TestWatchOfIdleClusterReportsProgress(t *testing.T) {
	t.Parallel()
	const interval = "--watch-progress-notify-interval=100ms"
	t.Run("member", func(t *testing.T) { expectIdleProgress(t, serve(t, interval)) })
	for name, describe := range map[string]func(*testing.T, ...string) *process.Daemon{"sluice": sluice, "etcd": etcd} {
		t.Run("proxy of "+name, func(t *testing.T) {
			t.Parallel()
			d := describe(t, interval)
			start(t, d)
			expectIdleProgress(t, through(d, connect(t, startProxy(t, d))))
		})
	}
}

func expectIdleProgress(t *testing.T, s *server) {
	now := s.put(t, "k", "v")
	if _, err := s.c.Compact(t.Context(), now); err != nil {
		t.Fatal(err)
	}
	asking := s.stream(t)
	asking.create(&pb.WatchCreateRequest{Key: []byte("k")})
	asking.next()
	for range 3 {
		asking.progress()
		asking.expectProgress(-1, now)
	}
	notified := s.stream(t)
	notified.create(&pb.WatchCreateRequest{Key: []byte("other"), ProgressNotify: true})
	notified.next()
	notified.expectProgress(0, now)
	for range 20 {
		now = s.put(t, "elsewhere", "v")
		asking.progress()
		asking.expectProgress(-1, now)
	}
}

// A client resumes from the last revision that it was told, so progress must not fall behind a watcher's events.
func TestWatchProgressNeverGoesBackwards(t *testing.T) {
	t.Parallel()
	s := serve(t)
	w := s.stream(t)
	for _, key := range []string{"busy", "quiet"} {
		w.create(&pb.WatchCreateRequest{Key: []byte(key)})
		w.next()
	}
	const busy, writes = 0, 100
	done := make(chan struct{})
	defer func() { <-done }()
	go func() {
		defer close(done)
		for range writes {
			w.progress()
			if _, err := s.c.Put(t.Context(), "busy", "v"); err != nil {
				t.Error(err)
			}
		}
		w.progress()
	}()
	var event, progress int64
	for progress < 1+writes {
		r := w.next()
		for _, ev := range r.Events {
			event = ev.Kv.ModRevision
			if event <= progress {
				t.Fatalf("event %d after progress %d", event, progress)
			}
		}
		if len(r.Events) == 0 && r.WatchId <= busy {
			progress = r.Header.Revision
			if progress < event {
				t.Fatalf("progress %d after event %d", progress, event)
			}
		}
	}
}

// The etcd client loses events if the fragments of two watchers are interleaved.
func TestWatchFragmentsAreConsecutive(t *testing.T) {
	t.Parallel()
	s := serve(t, "--max-request-bytes=200000")
	const keys = 8
	for i := range keys {
		s.put(t, fmt.Sprint("f/", i), strings.Repeat("x", 150_000))
	}
	w := s.stream(t)
	for range 2 {
		w.create(&pb.WatchCreateRequest{Key: []byte("f/"), RangeEnd: []byte("f0"), PrevKv: true, Fragment: true})
		w.next()
	}
	if _, err := s.c.Delete(t.Context(), "f/", clientv3.WithPrefix()); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		r := w.next()
		id, events, parts := r.WatchId, len(r.Events), 1
		for ; r.Fragment; parts++ {
			r = w.next()
			if r.WatchId != id {
				t.Fatalf("a response for watcher %d between the fragments of watcher %d", r.WatchId, id)
			}
			events += len(r.Events)
		}
		if events != keys || parts < 2 {
			t.Errorf("watcher %d got %d events in %d parts", id, events, parts)
		}
	}
}

func TestLeaseRenewalFailsOnlyItsOwnStream(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0")
	const forbidden, renewals = -1, 1000 // the other leases do not exist, which is no error
	root.grant(t, forbidden, 300)
	root.put(t, "secret", "v", clientv3.WithLease(forbidden))
	conn, ctx := fixedToken(t, alice)
	must := succeeds(t)
	good, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
	must(good, err)
	bad, err := pb.NewLeaseClient(conn).LeaseKeepAlive(ctx)
	must(bad, err)
	for i := range int64(renewals) {
		if i == renewals/2 {
			must(nil, bad.Send(&pb.LeaseKeepAliveRequest{ID: forbidden}))
		}
		must(nil, good.Send(&pb.LeaseKeepAliveRequest{ID: i}))
	}
	_, err = bad.Recv()
	denied(t, "renewal", err)
	for i := range int64(renewals) {
		if r, err := good.Recv(); err != nil || r.ID != i {
			t.Fatalf("renewal %d: %v, %v", i, r, err)
		}
	}
}
