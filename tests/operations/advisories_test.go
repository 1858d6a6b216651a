//go:build long

package operations

import (
	"context"
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

// These tests, here and in other packages, cover the advisories for etcd that docs/security.md names:
//
//   - CVE-2026-33413, calls without authorization: TestClusterAndLeaseCallsNeedAUser
//   - CVE-2026-33343, nested transactions bypass permissions: TestBC44
//   - CVE-2026-44283, so do their previous values and leases: TestNestedPutNeedsAllItsPermissions
//   - CVE-2026-73499, a watch exceeds its permission: TestBC45
//   - CVE-2026-73500, TLS handshakes never time out: TestSilentConnections
//   - GHSA-3wh4-j44w-pg92, a gRPC-only port ignores revocations: TestRevocationAppliesToAGRPCOnlyPort

// memberWithWriter returns a member whose user "writer" may only write the key "inbox", and the lease of another key.
func memberWithWriter(t *testing.T) (*process.Daemon, clientv3.LeaseID) {
	d := testkit.StartMember(t, "--bcrypt-cost=4")
	c, ctx := connect(t, "", d), bounded(t)
	lease, err := c.Grant(ctx, 3600)
	check(t, err)
	check(t, errOf(c.Put(ctx, "secret", "s", clientv3.WithLease(lease.ID))))
	for _, name := range []string{"root", "writer"} {
		check(t, errOf(c.UserAdd(ctx, name, password)))
		check(t, errOf(c.RoleAdd(ctx, name)))
		check(t, errOf(c.UserGrantRole(ctx, name, name)))
	}
	check(t, errOf(c.RoleGrantPermission(ctx, "writer", "inbox", "", clientv3.PermissionType(clientv3.PermWrite))))
	check(t, errOf(c.AuthEnable(ctx)))
	return d, lease.ID
}

func TestClusterAndLeaseCallsNeedAUser(t *testing.T) {
	t.Parallel()
	d, lease := memberWithWriter(t)
	c, ctx := connect(t, "", d), bounded(t)
	for name, err := range map[string]error{
		"MemberList":      errOf(c.MemberList(ctx)),
		"Alarm":           errOf(c.AlarmList(ctx)),
		"Compact":         errOf(c.Compact(ctx, 1)),
		"LeaseGrant":      errOf(c.Grant(ctx, 60)),
		"LeaseKeepAlive":  errOf(c.KeepAliveOnce(ctx, lease)),
		"LeaseTimeToLive": errOf(c.TimeToLive(ctx, lease)),
		"LeaseLeases":     errOf(c.Leases(ctx)),
		"LeaseRevoke":     errOf(c.Revoke(ctx, lease)),
	} {
		if !errors.Is(err, rpctypes.ErrUserEmpty) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestNestedPutNeedsAllItsPermissions(t *testing.T) {
	t.Parallel()
	d, lease := memberWithWriter(t)
	c := connect(t, "writer", d)
	for name, put := range map[string]struct {
		op   clientv3.Op
		want error
	}{
		"plain":          {clientv3.OpPut("inbox", "v"), nil},
		"previous value": {clientv3.OpPut("inbox", "v", clientv3.WithPrevKV()), rpctypes.ErrPermissionDenied},
		"foreign lease":  {clientv3.OpPut("inbox", "v", clientv3.WithLease(lease)), rpctypes.ErrPermissionDenied},
	} {
		for depth := range 3 {
			if _, err := c.Do(bounded(t), put.op); !errors.Is(err, put.want) {
				t.Errorf("%s at depth %d: got %v, want %v", name, depth, err, put.want)
			}
			put.op = clientv3.OpTxn(nil, []clientv3.Op{put.op}, nil)
		}
	}
}

func TestRevocationAppliesToAGRPCOnlyPort(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	own, revoked := ca.Issue(t, "member"), ca.Issue(t, "revoked")
	files := newSecrets(t, inPlace, ca, own)
	files.write("crl", ca.Revoke(t, revoked))
	d := testkit.Member(t, testkit.Sluice(t), files.flags("--")...)
	d.Client, d.Pages, d.TLS = https(d.Client), "https://"+need.Address(t), own.TLS(ca)
	d.Extra = append(d.Extra, "--listen-client-http-urls="+d.Pages, "--client-crl-file="+files.path("crl"))
	testkit.Start(t, d)
	get := func(ctx context.Context, id *pki.Identity) error {
		secure := grpc.WithTransportCredentials(credentials.NewTLS(id.TLS(ca)))
		conn, err := grpc.NewClient(strings.TrimPrefix(d.Client, "https://"), secure)
		check(t, err)
		defer func() { check(t, conn.Close()) }()
		return errOf(pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("k")}))
	}
	check(t, get(bounded(t), ca.Issue(t, "good")))
	if err := get(bounded(t), revoked); status.Code(err) != codes.Unavailable {
		t.Errorf("the revoked certificate got %v", err)
	}
}
