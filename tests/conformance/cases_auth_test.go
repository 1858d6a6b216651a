//go:build integration || long

package conformance

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
)

// cheap makes a login cost what the tests can afford.
const cheap = "--bcrypt-cost=4"

// guarded is a server where users have rights, as root and as alice see it. She has a role, "hers", that may read and
// write [key, end).
func guarded(t *testing.T, key, end string, flags ...string) (root, alice *server) {
	t.Helper()
	s := serve(t, append(flags, cheap)...)
	ctx := within(t, 20*time.Second)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(s.c.UserAdd(ctx, "alice", "a"))
	must(s.c.RoleAdd(ctx, "hers"))
	must(s.c.RoleGrantPermission(ctx, "hers", key, end, clientv3.PermissionType(clientv3.PermReadWrite)))
	must(s.c.UserGrantRole(ctx, "alice", "hers"))
	enableAuth(ctx, t, s.c)
	front := entry(t, s.Daemon)
	return through(s.Daemon, login(t, front, "root", "r")), through(s.Daemon, login(t, front, "alice", "a"))
}

// denied fails unless err says that a right is missing.
func denied(t *testing.T, what string, err error) {
	t.Helper()
	refused(t, what, err, codes.PermissionDenied, "etcdserver: permission denied")
}

func getOp(key string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(key)}}}
}

// What a transaction touches is asked about wherever it stands, whether it will run or not.
func TestBC44(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0")
	before := root.put(t, "secret", "s")
	deep := func(op *pb.RequestOp) []*pb.RequestOp {
		return []*pb.RequestOp{txnOp([]*pb.RequestOp{txnOp(nil, []*pb.RequestOp{op})}, nil)}
	}
	txn := func(r *pb.TxnRequest) []*pb.RequestOp {
		return []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}}
	}
	compare := []*pb.Compare{{Key: []byte("secret"), Target: pb.Compare_VERSION, Result: pb.Compare_GREATER}}
	holds := []*pb.Compare{{Key: []byte("a/none")}} // its version is 0
	hers := []*pb.RequestOp{getOp("a/1")}
	for what, r := range map[string]*pb.TxnRequest{
		"nested range":              {Success: deep(getOp("secret"))},
		"nested put":                {Success: deep(putOp("secret"))},
		"nested deletion":           {Success: deep(delOp("secret", ""))},
		"nested deletion of all":    {Success: deep(delOp("a/", "\x00"))},
		"comparison with no body":   {Compare: compare},
		"nested comparison":         {Success: txn(&pb.TxnRequest{Compare: compare})},
		"range that will not run":   {Compare: holds, Success: hers, Failure: []*pb.RequestOp{getOp("secret")}},
		"put that will not run":     {Compare: holds, Success: hers, Failure: []*pb.RequestOp{putOp("secret")}},
		"comparison of an interval": {Compare: []*pb.Compare{{Key: []byte("a/"), RangeEnd: []byte("b")}}},
	} {
		_, err := alice.kv.Txn(t.Context(), r)
		denied(t, what, err)
	}
	if _, err := alice.kv.Txn(t.Context(), &pb.TxnRequest{Compare: holds, Success: deep(putOp("a/1"))}); err != nil {
		t.Errorf("her own key: %v", err)
	}
	if r := root.get(t, "secret"); r.Kvs[0].ModRevision != before {
		t.Errorf("the secret has changed: %v", r)
	}
}

// Who may read one key watches that key alone, however the interval is spelled.
func TestBC45(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "only1", "")
	w := alice.stream(t)
	key := []byte("only1")
	spelled := &pb.WatchCreateRequest{Key: key}
	spelled.ProtoReflect().SetUnknown([]byte{2<<3 | 2, 0}) // an empty range end that is there
	for _, r := range []*pb.WatchCreateRequest{{Key: key}, spelled} {
		w.create(r)
		if a := w.next(); !a.Created || a.Canceled {
			t.Fatalf("%v: %v", r, a)
		}
	}
	for _, r := range []*pb.WatchCreateRequest{
		{Key: key, RangeEnd: []byte{0}}, {Key: key, RangeEnd: []byte("only2")}, {Key: []byte{0}, RangeEnd: []byte{0}},
		{RangeEnd: []byte{0}}, {}, {Key: []byte("only10")},
	} {
		w.create(r)
		if a := w.next(); !a.Created || !a.Canceled || a.WatchId != -1 ||
			a.CancelReason != "rpc error: code = PermissionDenied desc = etcdserver: permission denied" {
			t.Errorf("%v: %v", r, a)
		}
	}
	for _, k := range []string{"only", "only1", "only1\x00", "only10", "only2", "only1"} {
		root.put(t, k, "v")
	}
	for seen := map[int64]int{}; seen[0] < 2 || seen[1] < 2; {
		r := w.next()
		for _, ev := range r.Events {
			if string(ev.Kv.Key) != "only1" {
				t.Errorf("watcher %d sees %q", r.WatchId, ev.Kv.Key)
			}
			seen[r.WatchId]++
		}
	}
}

// A lease tells nobody of keys that they may not read, and nobody moves its end who may not delete them.
func TestBC46(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0")
	root.grant(t, 900, 300)
	root.put(t, "secret", "s", clientv3.WithLease(900))
	ctx := within(t, 20*time.Second)
	_, err := alice.lease.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 900, Keys: true})
	denied(t, "time to live with keys", err)
	r, err := alice.lease.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 900})
	if err != nil || r.GrantedTTL != 300 || len(r.Keys) != 0 {
		t.Errorf("time to live: %v %v", r, err)
	}
	_, err = alice.c.Leases(ctx)
	denied(t, "list of leases", err)
	stream, err := alice.lease.LeaseKeepAlive(ctx)
	if err == nil {
		err = stream.Send(&pb.LeaseKeepAliveRequest{ID: 900})
	}
	if err == nil {
		_, err = stream.Recv()
	}
	denied(t, "renewal", err)
	root.grant(t, 901, 300)
	burst := append(slices.Repeat([]int64{901}, 100), 900, 901)
	if stream, err = alice.lease.LeaseKeepAlive(ctx); err != nil {
		t.Fatal(err)
	}
	for _, id := range burst {
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv tells
	}
	for i := range slices.Index(burst, 900) {
		if r, err := stream.Recv(); err != nil || r.ID != 901 {
			t.Fatalf("renewal %d of a burst: %v, %v", i, r, err)
		}
	}
	_, err = stream.Recv()
	denied(t, "renewal within a burst", err)
	_, err = alice.lease.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 900})
	denied(t, "revocation", err)
	_, err = alice.c.Put(ctx, "a/1", "v", clientv3.WithLease(900))
	denied(t, "put on the lease", err)
	if r := root.timeToLive(t, 900); len(r.Keys) != 1 {
		t.Errorf("afterwards: %v", r)
	}
}

// What is no token of this cluster's is refused, whatever it looks like, and not written to the log.
func TestBC47(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0")
	ctx := within(t, 20*time.Second)
	login, err := alice.c.Authenticate(ctx, "alice", "a")
	if err != nil {
		t.Fatal(err)
	}
	letters, index, _ := strings.Cut(login.Token, ".")
	conn, err := grpc.NewClient(strings.TrimPrefix(root.Client, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	kv := pb.NewKVClient(conn) // the stock client would try each call a hundred times
	for _, token := range []string{
		"", ".", "Bearer", "Bearer ", "garbagegarbage", "eyJhbGciOiJub25lIn0.eyJ1c2VybmFtZSI6InJvb3QifQ.", "root", "root.1",
		letters, letters + ".", letters + ".0", letters + ".-1", letters + "." + index + "0000000000000000000000",
		strings.ToLower(letters) + strings.ToUpper(letters) + "." + index, login.Token + ".1",
		"Bearer Bearer " + login.Token,
	} {
		for _, name := range []string{"token", "authorization"} {
			with := as(ctx, name, token)
			_, get := kv.Range(with, &pb.RangeRequest{Key: []byte("a/1")})
			_, put := kv.Put(with, &pb.PutRequest{Key: []byte("a/1")})
			for _, err := range []error{get, put} {
				what := fmt.Sprintf("%s %q", name, token)
				refused(t, what, err, codes.Unauthenticated, "etcdserver: invalid auth token")
			}
		}
	}
	if _, err := kv.Put(as(ctx, "token", login.Token), &pb.PutRequest{Key: []byte("a/1")}); err != nil {
		t.Errorf("put with the token: %v", err)
	}
	stopped(t, root.Daemon) // flushes the log
	for _, secret := range []string{letters, "garbagegarbage", "eyJhbGciOiJub25lIn0"} {
		if strings.Contains(root.Log(), secret) {
			t.Errorf("the log has %q", secret)
		}
	}
}

// Changes that have nothing to do with a user do not touch its token, and its client does not notice them, whatever
// is under way.
func TestBC48(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0")
	ctx := within(t, time.Minute)
	login, err := alice.c.Authenticate(ctx, "alice", "a")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := root.c.RoleAdd(ctx, "unused"); err != nil {
		t.Fatal(err)
	}
	nobody := attach(t, root.Daemon)
	token := as(ctx, "token", login.Token)
	if _, err := nobody.kv.Put(token, &pb.PutRequest{Key: []byte("a/1")}); err != nil {
		t.Errorf("put with the old token: %v", err)
	}
	if _, err := nobody.kv.Range(token, &pb.RangeRequest{Key: []byte("a/1")}); err != nil {
		t.Errorf("get with the old token: %v", err)
	}
	done := make(chan error, 1)
	go func() {
		for i := range 100 {
			if _, err := root.c.RoleAdd(ctx, fmt.Sprint("unused", i)); err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()
	for n := 0; ; n++ {
		if _, err := alice.c.Put(ctx, "a/1", fmt.Sprint(n)); err != nil {
			t.Fatalf("put %d: %v", n, err)
		}
		if _, err := alice.c.Get(ctx, "a/1"); err != nil {
			t.Fatalf("get %d: %v", n, err)
		}
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
			return
		default:
		}
	}
}

// An interval that holds no key is refused as a permission, and spoils no other.
func TestBC49(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "k", "l")
	auth, ctx := pb.NewAuthClient(root.c.ActiveConnection()), within(t, 20*time.Second)
	give := func(key, end string) error {
		_, err := auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: "hers", Perm: &authpb.Permission{
			PermType: authpb.Permission_READ, Key: []byte(key), RangeEnd: []byte(end),
		}})
		return err
	}
	for _, r := range [][2]string{{"z", "y"}, {"a", "a"}, {"", ""}, {"", "\x00"}, {"", "b"}} {
		refused(t, fmt.Sprintf("%q", r), give(r[0], r[1]), codes.InvalidArgument, "etcdserver: invalid auth management")
	}
	if err := give("x", "\x00"); err != nil { // from x on
		t.Error(err)
	}
	for key, may := range map[string]bool{
		"j": false, "k": true, "kk": true, "l": false, "w": false, "x": true, "zz": true, "\xff": true,
	} {
		_, err := alice.c.Get(ctx, key)
		if may && err != nil {
			t.Errorf("get of %q: %v", key, err)
		} else if !may {
			denied(t, "get of "+key, err)
		}
	}
	_, err := alice.c.Put(ctx, "x", "v")
	denied(t, "put where she may read", err)
}

// What tells of the cluster is open to every user, what changes it or reads all of it to root.
func TestBC51(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0")
	revision := root.put(t, "secret", "s")
	ctx := within(t, 20*time.Second)
	nobody := attach(t, root.Daemon)
	id := root.get(t, "secret").Header.MemberId
	for _, c := range []struct {
		what string
		open bool
		call func(c *clientv3.Client) error
	}{
		{"member list", true, func(c *clientv3.Client) error { _, err := c.MemberList(ctx); return err }},
		{"alarm list", true, func(c *clientv3.Client) error { _, err := c.AlarmList(ctx); return err }},
		{"status", true, func(c *clientv3.Client) error { _, err := c.Status(ctx, root.Client); return err }},
		{"hash of keys", false, func(c *clientv3.Client) error { _, err := c.HashKV(ctx, root.Client, 0); return err }},
		{"defragmentation", false, func(c *clientv3.Client) error { _, err := c.Defragment(ctx, root.Client); return err }},
		{"compaction", false, func(c *clientv3.Client) error { _, err := c.Compact(ctx, revision); return err }},
		{"change of leader", false, func(c *clientv3.Client) error { _, err := c.MoveLeader(ctx, id); return err }},
		{"hash", false, func(c *clientv3.Client) error {
			_, err := pb.NewMaintenanceClient(c.ActiveConnection()).Hash(ctx, &pb.HashRequest{})
			return err
		}},
		{"snapshot", false, func(c *clientv3.Client) error {
			r, err := c.Snapshot(ctx)
			if err == nil {
				_, err = io.Copy(io.Discard, r)
			}
			return err
		}},
	} {
		err := c.call(alice.c)
		if c.open && err != nil {
			t.Errorf("%s: %v", c.what, err)
		} else if !c.open {
			denied(t, c.what, err)
		}
		refused(t, c.what+" by nobody", c.call(nobody.c), codes.InvalidArgument, "etcdserver: user name is empty")
		if err := c.call(root.c); err != nil {
			t.Errorf("%s by root: %v", c.what, err)
		}
	}
	if r, err := nobody.c.AuthStatus(ctx); err != nil || !r.Enabled {
		t.Errorf("status of authentication: %v %v", r, err)
	}
}

// Without rechecks, an open watch goes on when its permission is revoked, as in etcd.
func TestBC52(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0", "--auth-recheck-watches=false")
	ctx := within(t, 20*time.Second)
	w := alice.stream(t)
	r := &pb.WatchCreateRequest{Key: []byte("a/"), RangeEnd: []byte("a0")}
	w.create(r)
	w.next()
	event := func(rev int64) {
		t.Helper()
		if a := w.next(); len(a.Events) != 1 || a.Events[0].Kv.ModRevision != rev {
			t.Fatalf("%v, want the event of revision %d", a, rev)
		}
	}
	event(root.put(t, "a/9", "v"))
	if _, err := root.c.UserRevokeRole(ctx, "alice", "hers"); err != nil {
		t.Fatal(err)
	}
	event(root.put(t, "a/9", "v"))
	_, err := alice.c.Get(ctx, "a/9")
	denied(t, "get", err)
	w.create(r)
	if a := w.next(); !a.Canceled {
		t.Errorf("a new watch: %v", a)
	}
}
