package proxy

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// withholdCredentials returns the dial options that fail every call with a password or token. Other calls still work.
func withholdCredentials(reason error) []grpc.DialOption {
	refusal := status.Error(codes.FailedPrecondition, "grpc-proxy: "+reason.Error())
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, response any,
			conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
		) error {
			if hasCredentials(ctx, method) {
				return refusal
			}
			return invoke(ctx, method, request, response, conn, opts...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn,
			method string, open grpc.Streamer, opts ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			if hasCredentials(ctx, method) {
				return nil, refusal
			}
			return open(ctx, desc, conn, method, opts...)
		}),
	}
}

func hasCredentials(ctx context.Context, method string) bool {
	switch method {
	case pb.Auth_Authenticate_FullMethodName, pb.Auth_UserAdd_FullMethodName, pb.Auth_UserChangePassword_FullMethodName:
		return true
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	return len(md.Get(rpctypes.TokenFieldNameGRPC))+len(md.Get(rpctypes.TokenFieldNameSwagger)) > 0
}
