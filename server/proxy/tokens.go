package proxy

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// authAttemptsMax is how often a call is sent while its auth revision is refused as old.
const authAttemptsMax = 3

// newRelayClient returns a client for calls that carry the tokens of the proxy's own clients.
//
// etcd's client answers a refused token by logging in and repeating the call, up to a hundred times. The proxy cannot
// log in, so its client would wait for seconds, and might time out before it learns that it must log in itself.
func newRelayClient(config clientv3.Config) (*clientv3.Client, error) {
	client, err := clientv3.New(config)
	if err == nil {
		client.Token = "relayed" // turns those repetitions off; it is not sent, because the configuration has none
	}
	return client, err
}

// repeatAfterAuthChange repeats a call that a change of users or roles has overtaken. A simple token is still valid then.
func repeatAfterAuthChange(
	ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	options ...grpc.CallOption,
) (err error) {
	for range authAttemptsMax {
		err = invoke(ctx, method, request, response, conn, options...)
		if !errors.Is(rpctypes.Error(err), rpctypes.ErrAuthOldRevision) {
			break
		}
	}
	return err
}
