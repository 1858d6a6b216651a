package proxy

import (
	"bytes"
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// unconfinedMethods returns the methods that read or delete data outside any namespace.
// A new member would get all data.
func unconfinedMethods() []string {
	methods := []string{
		pb.Maintenance_Snapshot_FullMethodName, pb.Maintenance_Hash_FullMethodName,
		pb.Maintenance_HashKV_FullMethodName, pb.Lease_LeaseLeases_FullMethodName,
	}
	allowed := []string{"Authenticate", "AuthStatus", "MemberList"}
	for _, service := range []*grpc.ServiceDesc{&pb.Auth_ServiceDesc, &pb.Cluster_ServiceDesc} {
		for _, m := range service.Methods {
			if !slices.Contains(allowed, m.MethodName) {
				methods = append(methods, "/"+service.ServiceName+"/"+m.MethodName)
			}
		}
	}
	return methods
}

// confine adds the handlers that keep clients from the data outside the namespace.
func (n namespace) confine(p *proxy) {
	for _, method := range unconfinedMethods() {
		p.handlers[method] = func(grpc.ServerStream) error {
			return ended(codes.PermissionDenied, "%s is not confined to the namespace; call a member directly", method)
		}
	}
	leases := pb.NewLeaseClient(p.conn)
	p.handlers[pb.Lease_LeaseRevoke_FullMethodName] = unary(
		func(ctx context.Context, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
			if err := n.checkLease(ctx, leases, r.ID); err != nil {
				return nil, err
			}
			return leases.LeaseRevoke(ctx, r)
		})
}

// checkLease refuses a lease that has a key outside the namespace. A key that is attached afterwards goes unnoticed.
func (n namespace) checkLease(ctx context.Context, leases pb.LeaseClient, id int64) error {
	lease, err := leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: id, Keys: true})
	if status.Code(err) == codes.PermissionDenied {
		return nil // a user who may only write keeps its leases; the cluster checks that it may delete every key
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(lease.Keys, func(key []byte) bool { return !bytes.HasPrefix(key, []byte(n)) }) {
		return ended(codes.PermissionDenied, "lease %x has keys outside the namespace", id)
	}
	return nil
}
