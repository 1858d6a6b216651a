package serving

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/server/rpc/electionpb"
)

// Class is a kind of call, or a set of them.
type Class uint16

// The classes.
const (
	Write      Class = 1 << iota // the safe default for a new RPC
	Read                         // a read or stream that clientv3 repeats after any Unavailable
	rangeRead                    // a linearizable Range, which is a Read that needs a leader
	query                        // changes nothing, but clientv3 treats it as a write
	staleRead                    // a serializable Read
	staleQuery                   // a serializable query
	listing                      // a Read that may turn out to be serializable
	login
	local // pointless on another member
	transfer
	diagnostic

	// NeedsLeader is added to the class of a stream whose client requires a leader.
	NeedsLeader

	stale   = staleRead | staleQuery
	retried = Read | rangeRead | staleRead | listing
	data    = Write | Read | rangeRead | query | stale | listing | login
)

// ClassOf returns the class of a gRPC method.
func ClassOf(method string) Class {
	switch method {
	case pb.Maintenance_Status_FullMethodName, pb.Maintenance_Hash_FullMethodName, pb.Maintenance_HashKV_FullMethodName,
		healthpb.Health_Check_FullMethodName, healthpb.Health_List_FullMethodName, healthpb.Health_Watch_FullMethodName:
		return diagnostic
	case pb.Maintenance_MoveLeader_FullMethodName:
		return transfer
	case pb.Maintenance_Snapshot_FullMethodName, pb.Maintenance_Defragment_FullMethodName:
		return local
	case pb.KV_RangeStream_FullMethodName, pb.Cluster_MemberList_FullMethodName:
		return listing
	case pb.KV_Range_FullMethodName:
		return rangeRead
	case pb.Watch_Watch_FullMethodName, electionpb.Election_Observe_FullMethodName,
		pb.Lease_LeaseKeepAlive_FullMethodName, pb.Lease_LeaseTimeToLive_FullMethodName,
		pb.Lease_LeaseLeases_FullMethodName, pb.Auth_UserGet_FullMethodName, pb.Auth_UserList_FullMethodName,
		pb.Auth_RoleGet_FullMethodName, pb.Auth_RoleList_FullMethodName:
		return Read
	case pb.Auth_Authenticate_FullMethodName:
		return login
	case pb.Auth_AuthStatus_FullMethodName, electionpb.Election_Leader_FullMethodName:
		return query
	}
	return Write
}

// ReadOnly narrows the class of Range or Txn for a request that changes nothing.
func (c Class) ReadOnly(serializable bool) Class {
	switch {
	case c == rangeRead && serializable:
		return staleRead
	case c == rangeRead:
		return rangeRead
	case serializable:
		return staleQuery
	}
	return query
}
