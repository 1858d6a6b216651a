package proxy

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/server/cli/cmdline"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

// Clients of a namespace see its keys without the prefix, and no others, whatever they call.
func TestNamespace(t *testing.T) {
	member := startMember(t)
	_, address := startProxy(t, member, func(o *options) { o.namespace = "ns/" })
	direct, c, ctx := connect(t, member), connect(t, address), patient(t)
	put(t, direct, "a", "outside")
	put(t, direct, "ns0", "outside")
	events := c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithCreatedNotify(), clientv3.WithPrevKV())
	<-events
	put(t, c, "a", "1")
	got, err := c.Txn(ctx).If(clientv3.Compare(clientv3.Value("a"), "=", "1")).
		Then(clientv3.OpPut("a", "2", clientv3.WithPrevKV()), clientv3.OpGet("", clientv3.WithPrefix())).Commit()
	if err != nil || !got.Succeeded || string(got.Responses[0].GetResponsePut().PrevKv.Key) != "a" ||
		len(got.Responses[1].GetResponseRange().Kvs) != 1 {
		t.Errorf("transaction: %v, %v", got, err)
	}
	text := ""
	for len(text) < len("a1a2") { // both may come in one response
		r := <-events
		if r.Err() != nil {
			t.Fatal(r.Err())
		}
		for _, e := range r.Events {
			text += string(e.Kv.Key) + string(e.Kv.Value)
		}
	}
	if text != "a1a2" {
		t.Errorf("events %s, want a1a2", text)
	}
	if _, err := pb.NewKVClient(dial(t, address)).Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{{
		Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{}}}}}); !errors.Is(rpctypes.Error(err), rpctypes.ErrEmptyKey) {
		t.Errorf("a put without a key: %v", err)
	}
	stream, err := c.GetStream(ctx, "", clientv3.WithFromKey())
	if err != nil {
		t.Fatal(err)
	}
	if all, err := clientv3.GetStreamToGetResponse(stream); err != nil || len(all.Kvs) != 1 || string(all.Kvs[0].Key) != "a" {
		t.Errorf("stream of all keys: %v, %v", all, err)
	}
	lease, err := c.Grant(ctx, 100)
	if err != nil {
		t.Fatal(err)
	}
	for _, client := range []*clientv3.Client{c, direct} {
		if _, err := client.Put(ctx, "leased", "", clientv3.WithLease(lease.ID)); err != nil {
			t.Fatal(err)
		}
	}
	if l, err := c.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys()); err != nil || len(l.Keys) != 1 || string(l.Keys[0]) != "leased" {
		t.Errorf("keys of the lease: %v, %v", l, err)
	}
}

func TestNamespaceOfLocks(t *testing.T) {
	member := startMember(t)
	_, address := startProxy(t, member, func(o *options) { o.namespace = "ns/" })
	conn, ctx := dial(t, address), patient(t)
	locked, err := lockpb.NewLockClient(conn).Lock(ctx, &lockpb.LockRequest{Name: []byte("l")})
	if err != nil || !strings.HasPrefix(string(locked.Key), "l/") {
		t.Fatalf("lock: %v, %v", locked, err)
	}
	if r, err := connect(t, member).Get(ctx, "ns/"+string(locked.Key)); err != nil || r.Count != 1 {
		t.Errorf("the lock is not in the namespace: %v, %v", r, err)
	}
	if _, err := lockpb.NewLockClient(conn).Unlock(ctx, &lockpb.UnlockRequest{Key: locked.Key}); err != nil {
		t.Error(err)
	}
	election := electionpb.NewElectionClient(conn)
	won, err := election.Campaign(ctx, &electionpb.CampaignRequest{Name: []byte("e"), Value: []byte("1")})
	if err != nil || string(won.Leader.Name) != "e" {
		t.Fatalf("campaign: %v, %v", won, err)
	}
	if _, err := election.Proclaim(ctx, &electionpb.ProclaimRequest{Leader: won.Leader, Value: []byte("2")}); err != nil {
		t.Error(err)
	}
	observed, err := election.Observe(ctx, &electionpb.LeaderRequest{Name: []byte("e")})
	if err != nil {
		t.Fatal(err)
	}
	if r, err := observed.Recv(); err != nil || string(r.Kv.Value) != "2" || !bytes.Equal(r.Kv.Key, won.Leader.Key) {
		t.Errorf("leader: %v, %v", r, err)
	}
	if _, err := election.Resign(ctx, &electionpb.ResignRequest{Leader: won.Leader}); err != nil {
		t.Error(err)
	}
}

// What clients send with a call comes to the cluster, and its errors come back with their codes.
func TestCallsAreForwarded(t *testing.T) {
	_, address := startProxy(t, startMember(t), nil)
	c, ctx := connect(t, address), patient(t)
	if _, err := c.Get(ctx, "a", clientv3.WithRev(99)); !errors.Is(err, rpctypes.ErrFutureRev) {
		t.Errorf("read at a revision of the future: %v", err)
	}
	if _, err := c.Put(ctx, "a", strings.Repeat("x", 2<<20)); err == nil {
		t.Error("a request above --max-send-bytes was taken")
	}
	if r, err := c.MemberList(ctx); err != nil || r.Members[0].Name != "m1" {
		t.Errorf("members: %v, %v", r, err)
	}
	snapshot, err := c.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Close()
	if n, err := io.Copy(io.Discard, snapshot); err != nil || n == 0 {
		t.Errorf("snapshot of %d bytes, %v", n, err)
	}
}

// Registered proxies stand in the member list of each, until they stop.
func TestRegistration(t *testing.T) {
	member := startMember(t)
	start := func(name string) (*proxy, string) {
		return startProxy(t, member, func(o *options) { o.advertise, o.prefix, o.ttl = name, "proxies", 60 })
	}
	_, address := start("b:1")
	registered := connect(t, member).Watch(patient(t), "proxies/", clientv3.WithPrefix(), clientv3.WithRev(1))
	await := func(kind string) {
		t.Helper()
		for r := range registered {
			for _, e := range r.Events {
				if e.Type.String() == kind {
					return
				}
			}
		}
		t.Fatalf("no %s", kind)
	}
	await("PUT")
	other, _ := start("a:1")
	await("PUT")
	expect := func(want string) {
		t.Helper()
		r, err := connect(t, address).MemberList(patient(t))
		if err != nil {
			t.Fatal(err)
		}
		var urls []string
		for _, m := range r.Members {
			urls = append(urls, m.ClientURLs...)
		}
		if strings.Join(urls, " ") != want {
			t.Errorf("members %v, want %s", urls, want)
		}
	}
	expect("a:1 b:1")
	other.cancel()
	await("DELETE")
	expect("b:1")
}

// With --experimental-leasing-prefix and --experimental-serializable-ordering reads and writes are what they are without.
func TestReadsOfOwn(t *testing.T) {
	_, address := startProxy(t, startMember(t), func(o *options) { o.leasing, o.ordered = "leasing/", true })
	c, ctx := connect(t, address), patient(t)
	for _, value := range []string{"1", "2", "3"} {
		put(t, c, "a", value)
		for _, options := range [][]clientv3.OpOption{nil, {clientv3.WithSerializable()}, {clientv3.WithPrefix()}} {
			if r, err := c.Get(ctx, "a", options...); err != nil || len(r.Kvs) != 1 || string(r.Kvs[0].Value) != value {
				t.Errorf("read %v, %v; want %s", r, err, value)
			}
		}
	}
	if r, err := c.Delete(ctx, "a", clientv3.WithPrevKV()); err != nil || r.Deleted != 1 || string(r.PrevKvs[0].Value) != "3" {
		t.Errorf("deletion: %v, %v", r, err)
	}
	if _, err := c.Compact(ctx, 2, clientv3.WithCompactPhysical()); err != nil {
		t.Error(err)
	}
}

func TestPages(t *testing.T) {
	_, address := startProxy(t, startMember(t), nil)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for path, want := range map[string]string{
		"/health":        `{"health":"true","reason":""}`,
		"/proxy/health":  `{"health":"true","reason":""}`,
		"/metrics":       "member's /metrics",
		"/proxy/metrics": "etcd_grpc_proxy_watchers_coalescing_total 0",
		"/version":       "404 page not found",

		"/metrics?only=etcd": "member's /metrics?only=etcd",
	} {
		r, err := client.Get("http://" + address + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(r.Body)
		r.Body.Close()
		if err != nil || !strings.Contains(string(body), want) {
			t.Errorf("%s: %s, %v; want %s", path, body, err, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"--resolver-prefix=x", "invalid resolver-ttl 0\n"},
		{"--resolver-ttl=5", "invalid resolver-prefix \"\"\n"},
		{"--resolver-prefix=x --resolver-ttl=5 --advertise-client-url=", "invalid advertise-client-url \"\"\n"},
		{"--tls-min-version=x", "tls-min-version is invalid: unexpected TLS version \"x\" (must be one of: TLS1.2, TLS1.3)\n"},
		{"--tls-min-version=TLS1.3 --tls-max-version=TLS1.2", "min version (TLS1.3) is greater than max version (TLS1.2)\n"},
		{"--listen-cipher-suites=x", "unexpected TLS cipher suite \"x\"\n"},
		{"--cert-file=x", "KeyFile and CertFile must both be present[key: , cert: x]\n"},
		{"--listen-addr=127.0.0.1:0 --cert=x", "KeyFile and CertFile must both be present[key: , cert: x]\n"},
		{"--listen-addr=127.0.0.1:0 --endpoints=", "etcdclient: no available endpoints\n"},
		{"--listen-addr=foo", "listen tcp: address foo: missing port in address\n"},
		{"--max-send-bytes=x", "\ninvalid argument \"x\" for \"--max-send-bytes\" flag: must be an integer"},
		{"--bogus", "\nunknown flag: --bogus"},
	} {
		var stdout, stderr bytes.Buffer
		args := append([]string{"start"}, strings.Fields(c.args)...)
		code, _ := cmdline.Run(t.Context(), Command(Host{}), args, nil, &stdout, &stderr)
		if code != 1 || !strings.HasSuffix(stderr.String(), c.want) {
			t.Errorf("%s: exit code %d, stderr %s", c.args, code, stderr.String())
		}
	}
}
