package web

import (
	"context"

	"google.golang.org/grpc"

	"sluice/server/internal/clientconn"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

// releaseRelay lets the handlers of Unlock and Resign see at once that their JSON client has hung up. An abandoned call
// could otherwise release that client's next hold before the cancellation has followed it through the gateway.
type releaseRelay struct{ grpc.ClientConnInterface }

func (g releaseRelay) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	if method == lockpb.Lock_Unlock_FullMethodName || method == electionpb.Election_Resign_FullMethodName {
		relayed, done := clientconn.Relay(ctx)
		defer done()
		ctx = relayed
	}
	return g.ClientConnInterface.Invoke(ctx, method, request, response, opts...)
}
