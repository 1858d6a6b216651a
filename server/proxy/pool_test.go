package proxy

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// gRPC retries the opening of a RangeStream for longer than openMax.
func TestStreamFailsWhileNoMemberIsReachable(t *testing.T) {
	_, address := startProxy(t, "unix://"+t.TempDir()+"/absent", nil)
	stream, err := pb.NewKVClient(dial(t, address)).RangeStream(patient(t), &pb.RangeRequest{Key: []byte("k")})
	check(t, err)
	if _, err := stream.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("the stream ended with %v", err)
	}
}
