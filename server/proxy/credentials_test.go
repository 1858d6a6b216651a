package proxy

import (
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"
)

func TestCredentialsAreNotRelayedWithoutTheTLSThatWasAskedFor(t *testing.T) {
	member := strings.TrimPrefix(startMember(t), "http://")
	_, address := startProxy(t, member, func(o *options) { o.discovery.List = []string{member, "https://" + member} })
	conn, ctx := dial(t, address), patient(t)
	get := &pb.RangeRequest{Key: []byte("k")}
	if _, err := pb.NewKVClient(conn).Range(ctx, get); err != nil {
		t.Errorf("a call without credentials: %v", err)
	}
	_, login := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: "u", Password: "p"})
	_, token := pb.NewKVClient(conn).Range(metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, "t"), get)
	for _, err := range []error{login, token} {
		if err == nil || !strings.Contains(err.Error(), "refusing to send credentials") {
			t.Errorf("a call with credentials: %v", err)
		}
	}
}
