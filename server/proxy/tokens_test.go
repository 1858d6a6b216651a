package proxy

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// refusingKV fails every read.
type refusingKV struct {
	pb.UnimplementedKVServer
	refusal error
	calls   atomic.Int64
}

func (k *refusingKV) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	k.calls.Add(1)
	return nil, k.refusal
}

func TestRefusedTokenReachesTheClientAtOnce(t *testing.T) {
	for refusal, want := range map[error]int64{
		rpctypes.ErrGRPCInvalidAuthToken: 1, rpctypes.ErrGRPCAuthOldRevision: authAttemptsMax,
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		member, kv := grpc.NewServer(), &refusingKV{refusal: refusal}
		pb.RegisterKVServer(member, kv)
		go func() { _ = member.Serve(l) }()
		t.Cleanup(member.Stop)
		_, address := startProxy(t, l.Addr().String(), func(o *options) { o.namespace = "n/" })
		_, err = pb.NewKVClient(dial(t, address)).Range(patient(t), &pb.RangeRequest{Key: []byte("k")})
		if !errors.Is(rpctypes.Error(err), rpctypes.Error(refusal)) || kv.calls.Load() != want {
			t.Errorf("got %v after %d calls, want %v after %d", err, kv.calls.Load(), refusal, want)
		}
	}
}
