// Package drain lets a server stop as soon as its in-flight calls have finished.
//
// A graceful stop of gRPC or net/http also waits for open-ended calls, such as watches, and for clients that do not
// respond. So a server that has sent GOAWAY waits only for the other calls, and serves the open-ended ones meanwhile.
// It then closes their connections. Clients see the same with etcd, but only at the end of its grace period.
//
// GRPC and HTTP track the calls of grpc-go and net/http, and package h2 tracks its own. A call is in flight until its
// response is written to the socket. Work covers the parts of an open-ended call that must finish too. Sockets then
// keeps each connection open for as long as its client is receiving, whichever server has served it.
package drain

import (
	"context"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/internal/sleep"
	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

const (
	// Linger is the least time for which open-ended calls are served after GOAWAY. A call that has just been opened,
	// such as a single lease renewal, sends its request in that time.
	Linger = 100 * time.Millisecond
	// GoAwayWait is how long a client of grpc-go that has nothing else to receive may take to acknowledge GOAWAY. It
	// allows for two round trips of a long link.
	GoAwayWait = 400 * time.Millisecond
	// FlushWait lets a server queue the responses of the steps that have just ended.
	FlushWait = 50 * time.Millisecond
)

// Settle returns when only open-ended calls are left, no connection is open, or ctx has ended. busy reports whether
// another call is in flight, and each of waits returns when the work that it tracks has ended.
func Settle(ctx context.Context, open, busy func() bool, waits ...func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		Until(ctx, func() bool { return !open() })
		cancel()
	})
	idle := func() bool { return !busy() }
	sleep.For(ctx, Linger)
	Until(ctx, idle)
	for _, wait := range waits {
		wait(ctx)
	}
	sleep.For(ctx, FlushWait)
	Until(ctx, idle)
}

// callKind says what ends a call.
type callKind uint8

const (
	finite     callKind = iota // it ends by itself
	waiting                    // it has one response, which may wait for another client
	subscribed                 // its client ends it
)

// OpenEnded reports whether a call may last for as long as its client wishes. path is a gRPC method or the path of an
// HTTP request.
func OpenEnded(path string) bool { return kindOf(path) != finite }

func kindOf(path string) callKind {
	path, _, _ = strings.Cut(path, "?")
	if strings.HasPrefix(path, "/v3beta/") {
		path = "/v3" + strings.TrimPrefix(path, "/v3beta")
	}
	switch path {
	case lockpb.Lock_Lock_FullMethodName, electionpb.Election_Campaign_FullMethodName,
		"/v3/lock/lock", "/v3/election/campaign":
		return waiting
	case pb.Watch_Watch_FullMethodName, pb.Lease_LeaseKeepAlive_FullMethodName, healthpb.Health_Watch_FullMethodName,
		electionpb.Election_Observe_FullMethodName, "/v3/watch", "/v3/lease/keepalive", "/v3/election/observe":
		return subscribed
	}
	return finite
}
