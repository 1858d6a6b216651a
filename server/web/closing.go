package web

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// closingConn reports its own closing as Unavailable, which clients retry on another member. A stopping member closes
// the gateway's connection without waiting for websockets, and grpc-go ends their calls as Canceled.
type closingConn struct{ grpc.ClientConnInterface }

func (c closingConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return stoppedIfClosing(c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...))
}

func (c closingConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, desc, method, opts...)
	if err != nil {
		return nil, stoppedIfClosing(err)
	}
	return closingStream{stream}, nil
}

type closingStream struct{ grpc.ClientStream }

func (s closingStream) RecvMsg(m any) error { return stoppedIfClosing(s.ClientStream.RecvMsg(m)) }

func stoppedIfClosing(err error) error {
	if errors.Is(err, grpc.ErrClientConnClosing) { //nolint:staticcheck // the code Canceled alone is ambiguous
		return rpctypes.ErrGRPCStopped
	}
	return err
}
