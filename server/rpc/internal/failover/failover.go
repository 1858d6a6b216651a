// Package failover moves client connections to another member when package serving refuses their calls.
//
// etcd's Go client repeats a refused call by itself, so it only needs Release. Other gRPC clients need a Diverter.
package failover

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"sluice/server/conn/clientconn"
	"sluice/server/h2"
)

// releaseAgeMin bounds how often a client reconnects while other members serve. etcd's Go client repeats a call for
// ten times as long, so a balancer can lead it back to this member several times.
const releaseAgeMin = 250 * time.Millisecond

// Release gracefully ends the connection of a refused call, because its client may have one address for all members.
// Without evidence that others serve, it does so less often.
func Release(ctx context.Context, othersServe bool) {
	ageMin := reconnectWait
	if othersServe {
		ageMin = releaseAgeMin
	}
	call, native := h2.CallOf(ctx)
	if conn := clientconn.FromContext(ctx); native && conn != nil && time.Since(conn.Accepted) >= ageMin {
		call.Drain()
		if othersServe && followsLogin(ctx) {
			call.Refuse()
		}
	}
}

// followsLogin reports whether etcd's Go client logs in before each attempt at this call. With two endpoints in
// rotation, the other member would get every login, and this one every attempt. If the stream is reset instead, gRPC
// repeats it without a login, on the next connection. A client without another endpoint then gets the usual error,
// because its new connection is too young to be released.
func followsLogin(ctx context.Context) bool {
	method, _ := grpc.Method(ctx)
	_, hasToken := h2.Incoming(ctx, rpctypes.TokenFieldNameGRPC)
	return hasToken && slices.Contains([]string{
		pb.Watch_Watch_FullMethodName, pb.Lease_LeaseKeepAlive_FullMethodName, pb.KV_RangeStream_FullMethodName,
	}, method)
}
