//go:build integration || long

package conformance

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit"
)

// succeeds returns a function that fails the test if a call returned an error.
func succeeds(t *testing.T) func(response any, err error) {
	return func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
}

// fixedToken logs alice in, and returns a connection and context that never refresh her token.
func fixedToken(t *testing.T, alice *server) (*grpc.ClientConn, context.Context) {
	t.Helper()
	conn, err := grpc.NewClient(strings.TrimPrefix(alice.c.Endpoints()[0], "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
	succeeds(t)(conn, err)
	t.Cleanup(func() { _ = conn.Close() })
	ctx := within(t, time.Minute)
	r, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: "alice", Password: "a"})
	succeeds(t)(r, err)
	return conn, as(ctx, "token", r.Token)
}

// queueUp makes root hold the lock a/lock and lead a/election, and has alice wait for both. release ends root's turn
// and returns the results of her calls.
func queueUp(ctx context.Context, t *testing.T, root *server, alice *grpc.ClientConn) (release func() [2]error) {
	t.Helper()
	root.grant(t, 1, 300)
	root.grant(t, 2, 300)
	root.put(t, "a/lock/1", "", clientv3.WithLease(1))
	next := root.put(t, "a/election/1", "", clientv3.WithLease(1)) + 1
	results := make(chan error, 2)
	go func() {
		_, err := lockpb.NewLockClient(alice).Lock(ctx, &lockpb.LockRequest{Name: []byte("a/lock"), Lease: 2})
		results <- err
	}()
	go func() {
		request := &electionpb.CampaignRequest{Name: []byte("a/election"), Lease: 2}
		_, err := electionpb.NewElectionClient(alice).Campaign(ctx, request)
		results <- err
	}()
	w := root.stream(t)
	w.create(&pb.WatchCreateRequest{Key: []byte("a/"), RangeEnd: []byte("a0"), StartRevision: next})
	for queued := 0; queued < 2; {
		queued += len(w.next().Events)
	}
	return func() [2]error {
		succeeds(t)(root.c.Revoke(t.Context(), 1))
		return [2]error{<-results, <-results}
	}
}

// observe opens an Observe stream of a/election and consumes the current leader.
func observe(ctx context.Context, t *testing.T, conn *grpc.ClientConn) electionpb.Election_ObserveClient {
	t.Helper()
	leaders, err := electionpb.NewElectionClient(conn).Observe(ctx, &electionpb.LeaderRequest{Name: []byte("a/election")})
	succeeds(t)(leaders, err)
	succeeds(t)(leaders.Recv())
	return leaders
}

func TestWaiterOutlivesItsToken(t *testing.T) {
	t.Parallel()
	key := filepath.Join(t.TempDir(), "key")
	succeeds(t)(nil, os.WriteFile(key, []byte("signing key"), 0o600))
	for name, c := range map[string]struct {
		flag       string
		invalidate func(t *testing.T, root *server)
	}{
		"expired": {"--auth-token-ttl=3", func(*testing.T, *server) { time.Sleep(4 * time.Second) }},
		"password changed": {"--auth-token=simple", func(t *testing.T, root *server) {
			succeeds(t)(root.c.UserChangePassword(t.Context(), "alice", "new"))
		}},
		"outdated JWT": {"--auth-token=jwt,sign-method=HS256,priv-key=" + key, func(t *testing.T, root *server) {
			succeeds(t)(root.c.RoleAdd(t.Context(), "unrelated"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root, alice := guarded(t, "a/", "a0", c.flag)
			conn, ctx := fixedToken(t, alice)
			release := queueUp(ctx, t, root, conn)
			leaders := observe(ctx, t, conn)
			c.invalidate(t, root)
			if errs := release(); errs != [2]error{} {
				t.Fatalf("the waiters got %v", errs)
			}
			if r, err := leaders.Recv(); err != nil || string(r.Kv.Key) != "a/election/2" {
				t.Errorf("the observer got %v, %v", r, err)
			}
			request := &lockpb.LockRequest{Name: []byte("a/new"), Lease: 2}
			if _, err := lockpb.NewLockClient(conn).Lock(ctx, request); err == nil {
				t.Error("a new call was admitted with the invalid token")
			}
		})
	}
}

func TestWaiterFailsWithoutItsPermission(t *testing.T) {
	t.Parallel()
	for name, revoke := range map[string]func(context.Context, *clientv3.Client) (any, error){
		"user deleted": func(ctx context.Context, c *clientv3.Client) (any, error) { return c.UserDelete(ctx, "alice") },
		"read only": func(ctx context.Context, c *clientv3.Client) (any, error) {
			return c.RoleGrantPermission(ctx, "hers", "a/", "a0", clientv3.PermissionType(clientv3.PermRead))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root, alice := guarded(t, "a/", "a0")
			conn, ctx := fixedToken(t, alice)
			release := queueUp(ctx, t, root, conn)
			succeeds(t)(revoke(t.Context(), root.c))
			for _, err := range release() {
				refused(t, "waiter", err, codes.Unknown, "etcdserver: permission denied")
			}
			if left := keys(root.get(t, "a/", clientv3.WithPrefix())); left != "" {
				t.Errorf("keys left in the queues: %s", left)
			}
		})
	}
}

func (w watchStream) expectDenied(id int64) {
	w.t.Helper()
	if r := w.next(); r.WatchId != id || !r.Canceled || !strings.Contains(r.CancelReason, "permission denied") {
		w.t.Fatalf("got %v, want watcher %d cancelled for lack of permission", r, id)
	}
}

func (w watchStream) expectEvent(id, revision int64) {
	w.t.Helper()
	if r := w.next(); r.WatchId != id || len(r.Events) != 1 || r.Events[0].Kv.ModRevision != revision {
		w.t.Fatalf("got %v, want revision %d for watcher %d", r, revision, id)
	}
}

func TestWatchEndsWithItsPermission(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0")
	must, ctx, read := succeeds(t), t.Context(), clientv3.PermissionType(clientv3.PermRead)
	must(root.c.RoleGrantPermission(ctx, "hers", "kept", "", read))
	watch := func(w watchStream, id int64, key string) {
		t.Helper()
		w.create(&pb.WatchCreateRequest{Key: []byte(key), WatchId: id})
		if r := w.next(); !r.Created || r.Canceled {
			t.Fatal(r)
		}
	}
	const kept, revoked = 1, 2
	conn, withToken := fixedToken(t, alice)
	plain, err := pb.NewWatchClient(conn).Watch(withToken)
	must(plain, err)
	roots, hers := root.stream(t), watchStream{plain, t}
	watch(roots, revoked, "b") // first, so that a proxy could share it with her
	watch(hers, kept, "kept")
	for round := range 20 {
		must(root.c.RoleGrantPermission(ctx, "hers", "b", "", read))
		watch(hers, revoked, "b")
		revision := root.put(t, "b", "allowed")
		hers.expectEvent(revoked, revision)
		roots.expectEvent(revoked, revision)
		must(root.c.RoleRevokePermission(ctx, "hers", "b", ""))
		if round > 0 { // the first cancellation comes without an event
			roots.expectEvent(revoked, root.put(t, "b", "forbidden"))
		}
		hers.expectDenied(revoked)
		hers.cancel(revoked)
		if r := hers.next(); !r.Canceled || r.WatchId != revoked {
			t.Fatalf("got %v, want the response to the cancel request", r)
		}
	}

	root.put(t, "a/election/1", "first")
	leaders := observe(withToken, t, conn)
	must(root.c.UserChangePassword(ctx, "alice", "new")) // only the token is lost
	hers.expectEvent(kept, root.put(t, "kept", "v"))
	must(root.c.UserDelete(ctx, "alice"))
	root.put(t, "kept", "forbidden")
	root.put(t, "a/election/1", "forbidden")
	r, err := plain.Recv()
	if status.Code(err) != codes.Unavailable {
		t.Errorf("got %v, %v, want the stream to end with its last watcher", r, err)
	}
	_, err = leaders.Recv()
	refused(t, "observer", err, codes.Unknown, "etcdserver: permission denied")
}

func TestWatchFromBeforeAuthEnableNeedsCredentials(t *testing.T) {
	t.Parallel()
	s := serve(t, cheap)
	watch := func(c *clientv3.Client) clientv3.WatchChan {
		events := c.Watch(within(t, time.Minute), "k", clientv3.WithCreatedNotify())
		<-events
		return events
	}
	anonymous, prepared := watch(s.c), watch(login(t, s.Daemon, "root", "r"))
	enableAuth(t.Context(), t, s.c)
	put, err := login(t, s.Daemon, "root", "r").Put(t.Context(), "k", "secret")
	testkit.Check(t, err)
	if r := <-prepared; len(r.Events) != 1 || r.Events[0].Kv.ModRevision != put.Header.Revision {
		t.Errorf("the client with a password got %+v, want the put", r)
	}
	if r := <-anonymous; len(r.Events) > 0 || r.Err() == nil || !strings.Contains(r.Err().Error(), "user name is empty") {
		t.Errorf("the client without credentials got %+v, want an error that names the cause", r)
	}
}

func TestRangeStreamEndsWithItsPermission(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0")
	const total = 64 // more than the stream's buffers hold
	for i := range total {
		root.put(t, fmt.Sprint("a/", i), strings.Repeat("v", 512<<10))
	}
	conn, ctx := fixedToken(t, alice)
	stream, err := pb.NewKVClient(conn).RangeStream(ctx, &pb.RangeRequest{Key: []byte("a/"), RangeEnd: []byte("a0")})
	succeeds(t)(stream, err)
	r, err := stream.Recv()
	succeeds(t)(r, err)
	succeeds(t)(root.c.UserRevokeRole(t.Context(), "alice", "hers"))
	received := 0
	for ; err == nil; r, err = stream.Recv() {
		received += len(r.RangeResponse.Kvs)
	}
	denied(t, "the range stream", err)
	if received == total {
		t.Error("the stream delivered all keys")
	}
}
