package rpc

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"sluice/runtime/workers/fence"
	"sluice/server/conn/transport"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

const fencedText = "etcdserver: member is fenced because its data cannot be trusted"

var (
	errFenced         = status.Error(codes.Unavailable, fencedText)
	errFencedNoEffect = status.Error(codes.Unavailable, "there is no connection available")
	errFencedHere     = status.Error(codes.FailedPrecondition, fencedText)
	errFencedInFlight = status.Error(codes.Unknown, fencedText+"; the request may have been applied")
)

// testFence makes a testMember fenceable.
type testFence struct {
	mu      sync.Mutex
	err     error
	changed chan struct{}
}

func (f *testFence) Fenced() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

func (f *testFence) FenceChanged() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return f.changed
}

func (f *testFence) setFence(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.changed != nil {
		close(f.changed)
	}
	f.err, f.changed = err, nil
}

func (f *testFence) raiseFence() { f.setFence(fence.ErrFenced) }

func onBothTransports(t *testing.T, test func(*testing.T, *testServer)) {
	for _, kind := range []Transport{TransportNative, TransportGRPC} {
		t.Run(string(kind), func(t *testing.T) {
			test(t, newServer(t, func(c *Config, _ *transport.ListenConfig) { c.Transport = kind }))
		})
	}
}

func expectStatus(t *testing.T, what string, got, want error) {
	t.Helper()
	if g, w := status.Convert(got), status.Convert(want); g.Code() != w.Code() || g.Message() != w.Message() {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func noError[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// callEmpty sends an empty request to any method and returns the error of its first response.
func callEmpty(ctx context.Context, conn *grpc.ClientConn, method string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	st, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return err
	}
	_ = st.SendMsg(&emptypb.Empty{}) // RecvMsg returns the status
	return st.RecvMsg(&emptypb.Empty{})
}

// fencedResponses lists every RPC with the error that a fenced member returns for it.
func fencedResponses() map[string]error {
	all := map[string]error{}
	for _, row := range []struct {
		service, methods string
		err              error
	}{
		{"etcdserverpb.KV", "Range RangeStream", errFenced},
		{"etcdserverpb.KV", "Put DeleteRange Txn Compact", errFencedNoEffect},
		{"etcdserverpb.Watch", "Watch", errFenced},
		{"etcdserverpb.Lease", "LeaseKeepAlive LeaseTimeToLive LeaseLeases", errFenced},
		{"etcdserverpb.Lease", "LeaseGrant LeaseRevoke", errFencedNoEffect},
		{"etcdserverpb.Cluster", "MemberList", errFenced},
		{"etcdserverpb.Cluster", "MemberAdd MemberRemove MemberUpdate MemberPromote", errFencedNoEffect},
		{"etcdserverpb.Maintenance", "Status Hash HashKV MoveLeader", nil},
		{"etcdserverpb.Maintenance", "Snapshot Defragment", errFencedHere},
		{"etcdserverpb.Maintenance", "Alarm Downgrade", errFencedNoEffect},
		{"etcdserverpb.Auth", "UserGet UserList RoleGet RoleList", errFenced},
		{"etcdserverpb.Auth", "AuthEnable AuthDisable AuthStatus Authenticate UserAdd UserDelete UserChangePassword " +
			"UserGrantRole UserRevokeRole", errFencedNoEffect},
		{"etcdserverpb.Auth", "RoleAdd RoleDelete RoleGrantPermission RoleRevokePermission", errFencedNoEffect},
		{"v3lockpb.Lock", "Lock Unlock", errFencedNoEffect},
		{"v3electionpb.Election", "Observe", errFenced},
		{"v3electionpb.Election", "Leader Campaign Proclaim Resign", errFencedNoEffect},
		{"grpc.health.v1.Health", "Check List Watch", nil},
	} {
		for name := range strings.FieldsSeq(row.methods) {
			all["/"+row.service+"/"+name] = row.err
		}
	}
	return all
}

func TestFencedMemberServesOnlyDiagnostics(t *testing.T) {
	onBothTransports(t, func(t *testing.T, s *testServer) {
		conn, responses := s.dial(t), fencedResponses()
		s.m.raiseFence()
		proposed := s.m.proposed.Load()
		for method := range s.methods {
			want, listed := responses[method]
			if !listed {
				t.Errorf("%s is new: give it a class in serving.ClassOf and list it in fencedResponses", method)
			}
			if method == pb.Maintenance_MoveLeader_FullMethodName {
				toItself := &pb.MoveLeaderRequest{TargetID: testMemberID}
				noError(pb.NewMaintenanceClient(conn).MoveLeader(within(t), toItself))(t)
				continue
			}
			expectStatus(t, method, callEmpty(within(t), conn, method), want)
		}
		proposed = s.m.proposed.Load() - proposed
		if len(responses) != len(s.methods) || proposed > 0 {
			t.Errorf("%d of %d methods exist, %d proposals", len(s.methods), len(responses), proposed)
		}
		st := noError(pb.NewMaintenanceClient(conn).Status(within(t), &pb.StatusRequest{}))(t)
		if !slices.Contains(st.Errors, fence.ErrFenced.Error()) {
			t.Errorf("Status reports %q", st.Errors)
		}
		gateway := noError(s.DialLocal())(t)
		_, err := pb.NewKVClient(gateway).Put(within(t), &pb.PutRequest{})
		expectStatus(t, "a put through the gateway", err, errFenced)
		noError(0, gateway.Close())(t)

		s.m.setFence(nil)
		noError(s.kv(t).Put(within(t), &pb.PutRequest{Key: []byte("k")}))(t)
	})
}

func TestFencedMemberDoesNotHoldCallsUntilReady(t *testing.T) {
	s := newServer(t, func(c *Config, _ *transport.ListenConfig) { c.Ready = make(chan struct{}) })
	s.m.raiseFence()
	expectStatus(t, "put", callEmpty(within(t), s.dial(t), pb.KV_Put_FullMethodName), errFencedNoEffect)
}

func TestFencedMemberAcceptsFirstRenewalBeforeRefusing(t *testing.T) {
	onBothTransports(t, func(t *testing.T, s *testServer) {
		conn := s.dial(t)
		s.m.raiseFence()
		alive := noError(pb.NewLeaseClient(conn).LeaseKeepAlive(within(t)))(t)
		for range 10 { // time for an early refusal to arrive
			expectStatus(t, "range", callEmpty(within(t), conn, pb.KV_Range_FullMethodName), errFenced)
		}
		expectStatus(t, "send", alive.Send(&pb.LeaseKeepAliveRequest{ID: 1}), nil)
		expectStatus(t, "receive", alive.RecvMsg(&emptypb.Empty{}), errFenced)
	})
}

func TestFenceEndsStreamsAndWaits(t *testing.T) {
	onBothTransports(t, func(t *testing.T, s *testServer) {
		conn, ctx, name := s.dial(t), within(t), []byte("name")
		for id := range int64(3) {
			noError(pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id + 1, TTL: 60}))(t)
		}
		elections := electionpb.NewElectionClient(conn)
		noError(elections.Campaign(ctx, &electionpb.CampaignRequest{Name: name, Lease: 1}))(t)
		observe := noError(elections.Observe(ctx, &electionpb.LeaderRequest{Name: name}))(t)
		health := noError(healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{}))(t)
		watch := noError(pb.NewWatchClient(conn).Watch(ctx))(t)
		alive := noError(pb.NewLeaseClient(conn).LeaseKeepAlive(ctx))(t)
		create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: name, RangeEnd: []byte{0}}}
		err := errors.Join(watch.Send(&pb.WatchRequest{RequestUnion: create}),
			alive.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
		streams := map[string]grpc.ClientStream{"observe": observe, "watch": watch, "keep-alive": alive}
		for _, st := range streams {
			err = errors.Join(err, st.RecvMsg(&emptypb.Empty{}))
		}
		noError(0, err)(t)

		waits := make(chan error, 2)
		go func() {
			_, err := lockpb.NewLockClient(conn).Lock(ctx, &lockpb.LockRequest{Name: name, Lease: 2})
			waits <- err
		}()
		go func() {
			_, err := elections.Campaign(ctx, &electionpb.CampaignRequest{Name: name, Lease: 3})
			waits <- err
		}()
		for queued := 0; queued < 2; {
			queued += len(noError(watch.Recv())(t).Events)
		}
		expectHealth := func(want healthpb.HealthCheckResponse_ServingStatus) {
			t.Helper()
			if got := noError(health.Recv())(t).Status; got != want {
				t.Errorf("health is %v, want %v", got, want)
			}
		}
		expectHealth(healthpb.HealthCheckResponse_SERVING)

		s.m.raiseFence()
		for what, st := range streams {
			expectStatus(t, what, st.RecvMsg(&emptypb.Empty{}), errFenced)
		}
		for range cap(waits) {
			expectStatus(t, "a waiting call", <-waits, errFencedInFlight)
		}
		expectHealth(healthpb.HealthCheckResponse_NOT_SERVING)
		s.m.setFence(nil)
		expectHealth(healthpb.HealthCheckResponse_SERVING)
		queue := noError(s.kv(t).Range(ctx, &pb.RangeRequest{Key: name, RangeEnd: []byte{0}}))(t)
		if queue.Count != 1 {
			t.Errorf("the ended waits left their keys: %v", queue.Kvs)
		}
	})
}

func TestFenceAbortsSnapshotInFlight(t *testing.T) {
	onBothTransports(t, func(t *testing.T, s *testServer) {
		s.m.snapshot = strings.Repeat("x", 4<<20) // far beyond the fixed flow control window
		conn := s.dial(t, grpc.WithStaticStreamWindowSize(1<<16))
		st := noError(pb.NewMaintenanceClient(conn).Snapshot(within(t), &pb.SnapshotRequest{}))(t)
		r := noError(st.Recv())(t)
		s.m.raiseFence()
		var err error
		for err == nil && r.RemainingBytes > 0 {
			r, err = st.Recv()
		}
		expectStatus(t, "snapshot", err, errFencedHere)
	})
}

// stockClient connects clientv3 to several servers.
func stockClient(t *testing.T, servers ...*testServer) *clientv3.Client {
	cfg := clientv3.Config{DialTimeout: patience, Logger: zap.NewNop(), BackoffWaitBetween: time.Millisecond}
	for _, s := range servers {
		cfg.Endpoints = append(cfg.Endpoints, s.address)
	}
	c := noError(clientv3.New(cfg))(t)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestClientDoesNotRepeatWriteFencedInFlight(t *testing.T) {
	s := newServer(t)
	c, remove := stockClient(t, s), clientv3.OpDelete("k")
	s.m.proposing.Store(new(s.m.raiseFence))
	for name, write := range map[string]func(context.Context) error{
		"put":   func(ctx context.Context) error { _, err := c.Put(ctx, "k", "v"); return err },
		"txn":   func(ctx context.Context) error { _, err := c.Txn(ctx).Then(remove).Commit(); return err },
		"grant": func(ctx context.Context) error { _, err := c.Grant(ctx, 60); return err },
		// Its own error, that the lease does not exist, is local state too.
		"revoke": func(ctx context.Context) error { _, err := c.Revoke(ctx, 7); return err },
	} {
		s.m.setFence(nil)
		expectStatus(t, name, write(within(t)), errFencedInFlight) // a repetition would have been refused instead
	}
}

func TestFenceWithholdsReadInFlight(t *testing.T) {
	s := newServer(t)
	kv, get := s.kv(t), &pb.RangeRequest{Key: []byte("k")}
	s.m.reading.Store(new(func() error { s.m.raiseFence(); return nil }))
	_, err := kv.Range(within(t), get)
	expectStatus(t, "range", err, errFenced)
	s.m.setFence(nil)
	_, err = kv.Txn(within(t), &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestRange{RequestRange: get}},
	}})
	expectStatus(t, "read-only txn", err, errFencedNoEffect)
	s.m.setFence(nil)
	_, err = noError(kv.RangeStream(within(t), get))(t).Recv()
	expectStatus(t, "range stream", err, errFenced)
}

// The two members do not share data, so each success below comes from the healthy one.
func TestClientFailsOverFromFencedMember(t *testing.T) {
	fenced, healthy := newServer(t), newServer(t)
	c, ctx := stockClient(t, fenced), within(t)
	events := c.Watch(ctx, "k", clientv3.WithCreatedNotify(), clientv3.WithRev(1))
	<-events
	fenced.m.raiseFence()
	c.SetEndpoints(fenced.address, healthy.address)
	for range 10 {
		lease := noError(c.Grant(ctx, 60))(t)
		noError(c.Put(ctx, "k", "v", clientv3.WithLease(lease.ID)))(t)
		if got := noError(c.Get(ctx, "k", clientv3.WithSerializable()))(t); got.Count != 1 {
			t.Fatalf("read %d keys", got.Count)
		}
		noError(c.KeepAliveOnce(ctx, lease.ID))(t)
		noError(c.Txn(ctx).Then(clientv3.OpPut("other", "v")).Commit())(t)
	}
	for seen := 0; seen < 10; {
		r, open := <-events
		if !open || r.Err() != nil {
			t.Fatalf("the watch ended after %d events: %v", seen, r.Err())
		}
		seen += len(r.Events)
	}
}
