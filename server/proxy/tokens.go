package proxy

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// authAttemptsMax is how often a call is sent while its auth revision is refused as old. After a change of users or
// roles has overtaken a call, a simple token is still valid, but a JWT is not.
const authAttemptsMax = 3

// refusedToken hides a member's refusal of a token from etcd's client, which recognizes errors by their text. That
// client would log in and repeat the call, up to a hundred times. The proxy cannot log in, so its own client would wait
// for seconds, and might time out before it learns that it must log in itself.
type refusedToken struct{ cause error }

func (refusedToken) Error() string { return "the member has refused the token" }

func (r refusedToken) GRPCStatus() *status.Status { return status.New(status.Code(r.cause), r.Error()) }

// hideRefusedToken is an interceptor below that of etcd's client.
func hideRefusedToken(
	ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	options ...grpc.CallOption,
) error {
	for attempt := 1; ; attempt++ {
		err := invoke(ctx, method, request, response, conn, options...)
		old := errors.Is(rpctypes.Error(err), rpctypes.ErrAuthOldRevision)
		switch {
		case old && attempt < authAttemptsMax:
		case old || errors.Is(rpctypes.Error(err), rpctypes.ErrInvalidAuthToken):
			return refusedToken{err}
		default:
			return err
		}
	}
}

// revealed returns the member's own error for a refused token, and any other error as it is.
func revealed(err error) error {
	if refused, ok := errors.AsType[refusedToken](err); ok {
		return refused.cause
	}
	return err
}
