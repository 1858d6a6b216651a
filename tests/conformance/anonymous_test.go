//go:build integration || long

package conformance

import (
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"

	"sluice/server/rpc/lockpb"
	"sluice/tests/testkit"
)

func TestCallWithoutAUserAddsNothingToTheLog(t *testing.T) {
	t.Parallel()
	root, _ := guarded(t, "a/", "a0")
	ctx, nobody, large := within(t, time.Minute), attach(t, root.Daemon), strings.Repeat("k", 500<<10)
	index := func() uint64 {
		status, err := root.c.Status(ctx, root.Client)
		succeeds(t)(status, err)
		return status.RaftIndex
	}
	conn := nobody.c.ActiveConnection()
	auth, locks, before := pb.NewAuthClient(conn), lockpb.NewLockClient(conn), index()
	put := &pb.PutRequest{Key: []byte(large)}
	txn := &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}}}
	failure := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"put":         failure(nobody.kv.Put(ctx, put)),
		"delete":      failure(nobody.kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: put.Key})),
		"transaction": failure(nobody.kv.Txn(ctx, txn)),
		"user get":    failure(auth.UserGet(ctx, &pb.AuthUserGetRequest{Name: large})),
		"role delete": failure(auth.RoleDelete(ctx, &pb.AuthRoleDeleteRequest{Role: large})),
		"disable":     failure(auth.AuthDisable(ctx, &pb.AuthDisableRequest{})),
	} {
		refused(t, name, err, codes.InvalidArgument, "etcdserver: user name is empty")
	}
	for name, err := range map[string]error{
		"lock":   failure(locks.Lock(ctx, &lockpb.LockRequest{Name: put.Key, Lease: 1})),
		"unlock": failure(locks.Unlock(ctx, &lockpb.UnlockRequest{Key: put.Key})),
	} {
		refused(t, name, err, codes.Unknown, "etcdserver: user name is empty")
	}
	status, err := auth.AuthStatus(ctx, &pb.AuthStatusRequest{})
	if err != nil || !status.Enabled {
		t.Errorf("the status of authentication is %v, %v", status, err)
	}
	if after := index(); after != before {
		t.Errorf("the log has grown from entry %d to %d", before, after)
	}
}

func TestLongKeysAndNamesMakeNoLongLogLine(t *testing.T) {
	t.Parallel()
	root, alice := guarded(t, "a/", "a0", "--warning-apply-duration=1ns", "--warning-unary-request-duration=1ns")
	ctx, large := within(t, time.Minute), strings.Repeat("\x01", 500<<10)
	var puts []clientv3.Op
	for i := range 100 {
		puts = append(puts, clientv3.OpPut(large[:1000+i], ""))
	}
	txn := clientv3.OpTxn(nil, puts, nil)
	for _, op := range []clientv3.Op{clientv3.OpPut(large, ""), clientv3.OpGet(large), clientv3.OpDelete(large), txn} {
		_, err := alice.c.Do(ctx, op)
		if err == nil {
			t.Error("a forbidden request has succeeded")
		}
	}
	_, _ = alice.c.RoleGet(ctx, large) // it is denied
	succeeds(t)(root.c.RoleGrantPermission(ctx, "hers", large, "", clientv3.PermissionType(clientv3.PermRead)))
	succeeds(t)(root.c.RoleAdd(ctx, "the last request"))
	testkit.AwaitLog(t, root.Daemon, "the last request")
	for line := range strings.Lines(root.Log()) {
		if len(line) > 8<<10 {
			t.Errorf("a line has %d bytes: %.200s", len(line), line)
		}
	}
}
