package rpc

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/server/conn/transport"
	"sluice/server/rpc/lockpb"
	"sluice/stages/apply/auth"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

func servesReads(c *Config, _ *transport.ListenConfig) { c.LearnerServesReads = true }

// replica serves a learner that answers reads. What it holds came from the cluster, not through it.
func replica(t *testing.T, proposals ...*wire.Request) (*testServer, *grpc.ClientConn) {
	t.Helper()
	m := newTestMemberAs(t, true)
	for _, r := range proposals {
		if res, err := m.Propose(within(t), r, propose.Client); err != nil || res.Err != nil {
			t.Fatal(err, res.Err)
		}
	}
	s := serveMember(t, m, servesReads)
	return s, s.dial(t)
}

func otherRequest(r *pb.InternalRaftRequest) *wire.Request { return &wire.Request{Other: r} }

func putRequest(key, value string) *wire.Request {
	return &wire.Request{Put: &wire.PutRequest{Key: []byte(key), Value: []byte(value)}}
}

// With --learner-serves-reads a learner answers whatever changes nothing.
func TestReplicaServesReads(t *testing.T) {
	s, conn := replica(t, putRequest("a", "1"),
		otherRequest(&pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 7, TTL: 60}}))
	kv, ctx := pb.NewKVClient(conn), within(t)
	for _, serializable := range []bool{false, true} {
		get := &pb.RangeRequest{Key: []byte("a"), Serializable: serializable}
		r, err := kv.Range(ctx, get)
		if err != nil || len(r.Kvs) != 1 || string(r.Kvs[0].Value) != "1" {
			t.Errorf("range %v: %v %v", get, r, err)
		}
		rs, err := kv.RangeStream(ctx, get)
		if err != nil {
			t.Fatal(err)
		}
		if r, err := rs.Recv(); err != nil || len(r.RangeResponse.Kvs) != 1 {
			t.Errorf("range stream %v: %v %v", get, r, err)
		}
		txn, err := kv.Txn(ctx, &pb.TxnRequest{
			Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: get}}},
		})
		if err != nil || len(txn.Responses[0].GetResponseRange().GetKvs()) != 1 {
			t.Errorf("txn %v: %v %v", get, txn, err)
		}
	}
	if _, err := kv.Txn(ctx, &pb.TxnRequest{}); err != nil {
		t.Errorf("an empty txn: %v", err)
	}
	_, err := kv.Range(ctx, &pb.RangeRequest{})
	wantError(t, "range without key", err, rpctypes.ErrGRPCEmptyKey)
	leases := pb.NewLeaseClient(conn)
	if r, err := leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 7}); err != nil || r.GrantedTTL != 60 {
		t.Errorf("time to live: %v %v", r, err)
	}
	if _, err := leases.LeaseLeases(ctx, &pb.LeaseLeasesRequest{}); err != nil {
		t.Errorf("leases: %v", err)
	}
	w := openWatch(t, s, ctx)
	w.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 2})
	if r := w.next(); !r.Created || r.Canceled {
		t.Fatalf("watch: %v", r)
	}
	if r := w.next(); len(r.Events) != 1 || string(r.Events[0].Kv.Value) != "1" {
		t.Errorf("watch: %v", r)
	}
	health := healthpb.NewHealthClient(conn)
	r, err := health.Check(ctx, &healthpb.HealthCheckRequest{})
	if err != nil || r.Status != healthpb.HealthCheckResponse_SERVING {
		t.Errorf("health: %v %v", r, err)
	}
}

// What changes something is refused as by any learner, before the request is looked at.
func TestReplicaRefusesChanges(t *testing.T) {
	s, conn := replica(t)
	kv, ctx := pb.NewKVClient(conn), within(t)
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("a")}}}
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("a")}}}
	nested := func(op *pb.RequestOp) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Failure: []*pb.RequestOp{op}}}}
	}
	txn := func(r *pb.TxnRequest) error { _, err := kv.Txn(ctx, r); return err }
	stream := func(s interface{ RecvMsg(any) error }, err error) error {
		if err == nil {
			err = s.RecvMsg(&pb.LeaseKeepAliveResponse{})
		}
		return err
	}
	locks := lockpb.NewLockClient(conn)
	leases, users, cluster := pb.NewLeaseClient(conn), pb.NewAuthClient(conn), pb.NewClusterClient(conn)
	for what, call := range map[string]func() error{
		"put":              func() error { _, err := kv.Put(ctx, &pb.PutRequest{}); return err },
		"delete":           func() error { _, err := kv.DeleteRange(ctx, &pb.DeleteRangeRequest{}); return err },
		"compaction":       func() error { _, err := kv.Compact(ctx, &pb.CompactionRequest{}); return err },
		"txn with a put":   func() error { return txn(&pb.TxnRequest{Success: []*pb.RequestOp{get, put}}) },
		"nested put":       func() error { return txn(&pb.TxnRequest{Failure: []*pb.RequestOp{nested(nested(put))}}) },
		"lease grant":      func() error { _, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 9}); return err },
		"lease revoke":     func() error { _, err := leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 9}); return err },
		"lease keepalive":  func() error { return stream(leases.LeaseKeepAlive(ctx)) },
		"auth enable":      func() error { _, err := users.AuthEnable(ctx, &pb.AuthEnableRequest{}); return err },
		"user add":         func() error { _, err := users.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "u"}); return err },
		"member list":      func() error { _, err := cluster.MemberList(ctx, &pb.MemberListRequest{}); return err },
		"member add":       func() error { _, err := cluster.MemberAdd(ctx, &pb.MemberAddRequest{}); return err },
		"member promotion": func() error { _, err := cluster.MemberPromote(ctx, &pb.MemberPromoteRequest{}); return err },
		"lock":             func() error { _, err := locks.Lock(ctx, &lockpb.LockRequest{}); return err },
		"defragmentation": func() error {
			_, err := pb.NewMaintenanceClient(conn).Defragment(ctx, &pb.DefragmentRequest{})
			return err
		},
		"alarm": func() error { _, err := pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{}); return err },
		"move of the leader": func() error {
			_, err := pb.NewMaintenanceClient(conn).MoveLeader(ctx, &pb.MoveLeaderRequest{})
			return err
		},
	} {
		wantError(t, what, call(), rpctypes.ErrGRPCNotSupportedForLearner)
	}
	v := s.m.View()
	defer v.Release()
	if v.KV.Revision() != 1 {
		t.Errorf("revision %d after refusals", v.KV.Revision())
	}
}

// Users are checked on a replica as anywhere, and can log in there.
func TestReplicaChecksUsers(t *testing.T) {
	hash := func(password string) string {
		h, err := auth.HashPassword(password, 4)
		if err != nil {
			t.Fatal(err)
		}
		return h
	}
	_, conn := replica(t, putRequest("a/1", "mine"), putRequest("b", "secret"),
		otherRequest(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "root", HashedPassword: hash("p")}}),
		otherRequest(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}}),
		otherRequest(&pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: "r"}}),
		otherRequest(&pb.InternalRaftRequest{AuthRoleGrantPermission: &pb.AuthRoleGrantPermissionRequest{
			Name: "r", Perm: permission("a/", "a0")}}),
		otherRequest(&pb.InternalRaftRequest{AuthUserAdd: &pb.AuthUserAddRequest{Name: "alice", HashedPassword: hash("q")}}),
		otherRequest(&pb.InternalRaftRequest{AuthUserGrantRole: &pb.AuthUserGrantRoleRequest{User: "alice", Role: "r"}}),
		otherRequest(&pb.InternalRaftRequest{AuthEnable: &pb.AuthEnableRequest{}}))
	kv, ctx := pb.NewKVClient(conn), within(t)
	get := func(key string) *pb.RangeRequest { return &pb.RangeRequest{Key: []byte(key)} }
	_, err := kv.Range(ctx, get("a/1"))
	wantError(t, "range without a user", err, rpctypes.ErrGRPCUserEmpty)
	users := pb.NewAuthClient(conn)
	_, err = users.Authenticate(ctx, &pb.AuthenticateRequest{Name: "alice", Password: "p"})
	wantError(t, "wrong password", err, rpctypes.ErrGRPCAuthFailed)
	login, err := users.Authenticate(ctx, &pb.AuthenticateRequest{Name: "alice", Password: "q"})
	if err != nil {
		t.Fatal(err)
	}
	alice := as(ctx, rpctypes.TokenFieldNameGRPC, login.Token)
	if r, err := kv.Range(alice, get("a/1")); err != nil || len(r.Kvs) != 1 {
		t.Errorf("what alice may read: %v %v", r, err)
	}
	_, err = kv.Range(alice, get("b"))
	wantError(t, "what alice may not read", err, rpctypes.ErrGRPCPermissionDenied)
	_, err = kv.Put(alice, &pb.PutRequest{Key: []byte("a/1")})
	wantError(t, "put", err, rpctypes.ErrGRPCNotSupportedForLearner)
}
