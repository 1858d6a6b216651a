package proxy

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

func TestNamespaceRefusesCallsThatReachBeyondIt(t *testing.T) {
	_, address := startProxy(t, startMember(t), func(o *options) { o.namespace = "ns/" })
	conn := dial(t, address)
	for method, refused := range map[string]bool{
		"Maintenance/Snapshot": true, "Maintenance/Hash": true, "Maintenance/HashKV": true, "Lease/LeaseLeases": true,
		"Auth/UserList": true, "Auth/RoleGet": true, "Auth/UserDelete": true, "Auth/AuthDisable": true,
		"Cluster/MemberAdd": true, "Cluster/MemberUpdate": true, "Cluster/MemberRemove": true,

		"Auth/Authenticate": false, "Auth/AuthStatus": false, "Cluster/MemberList": false, "KV/Compact": false,
		"Maintenance/Status": false, "Maintenance/Alarm": false, "Maintenance/Defragment": false,
	} {
		err := conn.Invoke(patient(t), "/etcdserverpb."+method, new(emptypb.Empty), new(emptypb.Empty))
		if (status.Code(err) == codes.PermissionDenied) != refused {
			t.Errorf("%s: got %v, want it refused: %t", method, err, refused)
		}
	}
}

func TestNamespaceRevokesOnlyLeasesWithoutKeysOutsideIt(t *testing.T) {
	member := startMember(t)
	_, address := startProxy(t, member, func(o *options) { o.namespace = "ns/" })
	direct, leases, ctx := connect(t, member), pb.NewLeaseClient(dial(t, address)), patient(t)
	for _, c := range []struct {
		keys []string
		want codes.Code
	}{
		{nil, codes.OK},
		{[]string{"ns/own"}, codes.OK},
		{[]string{"other"}, codes.PermissionDenied},
		{[]string{"ns/mixed", "ns0"}, codes.PermissionDenied},
	} {
		lease, err := direct.Grant(ctx, 600)
		check(t, err)
		for _, key := range c.keys {
			_, err = direct.Put(ctx, key, "", clientv3.WithLease(lease.ID))
			check(t, err)
		}
		_, err = leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: int64(lease.ID)})
		left, errLeft := direct.TimeToLive(ctx, lease.ID)
		check(t, errLeft)
		if status.Code(err) != c.want || (left.TTL < 0) != (c.want == codes.OK) {
			t.Errorf("a lease with %q: got %v and the TTL %d, want %v", c.keys, err, left.TTL, c.want)
		}
	}
	_, err := leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 1})
	if status.Code(err) != codes.NotFound {
		t.Errorf("an unknown lease: %v", err)
	}
}
