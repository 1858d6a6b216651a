package rpc

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"sluice/server/rpc/lockpb"
)

func TestRemovedMemberRefusesOnlyCallsThatNeedALeader(t *testing.T) {
	conn := impairedServer(t, "removed", true).dial(t)
	ctx := metadata.AppendToOutgoingContext(within(t), "client-api-version", "3.7") // other clients are disconnected
	for _, method := range []string{
		pb.KV_Put_FullMethodName, pb.KV_Range_FullMethodName, pb.Lease_LeaseGrant_FullMethodName,
		pb.Auth_Authenticate_FullMethodName, lockpb.Lock_Lock_FullMethodName,
	} {
		got := refusalText(callEmpty(ctx, conn, method))
		if !strings.HasSuffix(got, "sluice/REMOVED") {
			t.Errorf("%s: got %q, want a refusal", method, got)
		}
	}
	noError(pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("k"), Serializable: true}))(t)
	noError(pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{}))(t)
	noError(pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{}))(t)
	watchOn(ctx, t, conn, []byte("k"))
}
