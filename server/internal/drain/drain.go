// Package drain lets a server stop as soon as its in-flight calls have finished.
//
// A graceful stop of gRPC or net/http also waits for open-ended calls, such as watches, and for clients that do not
// respond. So a server that has sent GOAWAY waits only for the other calls, and serves the open-ended ones meanwhile.
// It then closes their connections. Clients see the same with etcd, but only at the end of its grace period.
//
// GRPC and HTTP do this for the servers of grpc-go and net/http, and package h2 does it for itself. Work covers the
// parts of an open-ended call that must finish too.
package drain

import (
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/server/rpc/electionpb"
	"sluice/server/rpc/lockpb"
)

const (
	// Linger is the least time for which open-ended calls are served after GOAWAY. A call that has just been opened,
	// such as a single lease renewal, sends its request in that time.
	Linger = 100 * time.Millisecond
	// GoAwayWait replaces Linger for grpc-go, which does not tell when a client has acknowledged GOAWAY. Until then,
	// further calls may arrive. It allows for two round trips of a long link.
	GoAwayWait = 400 * time.Millisecond
	// FlushWait lets a server write the small responses of handlers that have just returned.
	FlushWait = 50 * time.Millisecond
)

// OpenEnded reports whether a call may last for as long as its client wishes. path is a gRPC method or the path of an
// HTTP request.
func OpenEnded(path string) bool {
	switch path {
	case pb.Watch_Watch_FullMethodName, pb.Lease_LeaseKeepAlive_FullMethodName, healthpb.Health_Watch_FullMethodName,
		lockpb.Lock_Lock_FullMethodName, electionpb.Election_Campaign_FullMethodName,
		electionpb.Election_Observe_FullMethodName:
		return true
	}
	path, _, _ = strings.Cut(path, "?")
	version, call, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	switch call {
	case "watch", "lease/keepalive", "lock/lock", "election/campaign", "election/observe":
		return version == "v3" || version == "v3beta"
	}
	return false
}
