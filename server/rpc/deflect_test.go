package rpc

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"sluice/server/rpc/lockpb"
)

func TestRemovedOrLeaderlessMemberRefusesOnlyCallsThatNeedALeader(t *testing.T) {
	for cause, reason := range map[string]string{"removed": "sluice/REMOVED", "leaderless": "sluice/NO_LEADER"} {
		s := impairedServer(t, cause, true)
		conn, ctx := s.dial(t), metadata.AppendToOutgoingContext(within(t), "client-api-version", "3.7")
		for _, method := range []string{
			pb.KV_Put_FullMethodName, pb.KV_Range_FullMethodName, pb.Lease_LeaseGrant_FullMethodName,
			pb.Auth_Authenticate_FullMethodName, lockpb.Lock_Lock_FullMethodName,
		} {
			got := refusalText(callEmpty(ctx, conn, method))
			if !strings.HasSuffix(got, reason) {
				t.Errorf("%s, %s: got %q, want a refusal", cause, method, got)
			}
		}
		noError(pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("k"), Serializable: true}))(t)
		noError(pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{}))(t)
		noError(pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{}))(t)
		watchOn(ctx, t, conn, []byte("k"))
	}
}

// putAttempts returns how often etcd's Go client sends one put, which must succeed.
func putAttempts(t *testing.T, s *testServer) int64 {
	t.Helper()
	var attempts atomic.Int64
	count := func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
		opts ...grpc.CallOption,
	) error {
		attempts.Add(1)
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	c := noError(clientv3.New(clientv3.Config{
		Endpoints: []string{s.address}, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(count)},
	}))(t)
	defer func() { _ = c.Close() }()
	noError(c.Put(t.Context(), "k", "v"))(t)
	return attempts.Load()
}

func TestLeaderlessMemberAdmitsACallThatKeepsComingBack(t *testing.T) {
	s := impairedServer(t, "leaderless", true)
	before := s.m.proposed.Load()
	attempts := putAttempts(t, s)
	proposals := s.m.proposed.Load() - before
	if attempts != 5 || proposals != 1 {
		t.Errorf("%d attempts and %d proposals, want 5 and 1", attempts, proposals)
	}
}

func TestElectionRefusesNothing(t *testing.T) {
	attempts := putAttempts(t, impairedServer(t, "leaderless", false))
	if attempts != 1 {
		t.Errorf("the put took %d attempts", attempts)
	}
}

func TestLeaderlessMemberAdmitsClientsThatWouldNotRepeatACall(t *testing.T) {
	s := impairedServer(t, "leaderless", true)
	noError(s.kv(t).Put(within(t), &pb.PutRequest{Key: []byte("k")}))(t)
}
