package adminclient

import (
	"context"
	"math"
	"net"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/api/v3/version"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// Dial prepares a gRPC connection over a route to a client URL. It adds no credentials, and the caller closes it.
func (r *Route) Dial() (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if r.Secure() {
		security = credentials.NewTLS(r.probe.TLS)
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) { return r.probe.Dial(ctx, "tcp", address) }
	return grpc.NewClient("passthrough:///"+r.Host(), grpc.WithTransportCredentials(security),
		grpc.WithContextDialer(dial), grpc.WithPerRPCCredentials(apiVersion{}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
}

// apiVersion adds the metadata of etcd's Go client to every call. A member that cannot serve then responds with the
// cause instead of ending the connection.
type apiVersion struct{}

func (apiVersion) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{rpctypes.MetadataClientAPIVersionKey: version.APIVersion}, nil
}

func (apiVersion) RequireTransportSecurity() bool { return false }
