//go:build long

package operations

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// etcd 3.6 leaves out some checks when it applies another member's transaction, so such a transaction must not reach
// the log if it is going to fail on Sluice.
func TestFailedTransactionChangesNothingOnAnOlderEtcd(t *testing.T) {
	t.Parallel()
	c := startCluster(t, testkit.Sluice(t), need.Older(t, "3.6").Etcd)
	sluice, etcd := c.Members[0], c.Members[1]
	awaitClusterVersion(t, "3.6", c.Members...)
	enableAuth(t, sluice)
	root, app, viaEtcd := connect(t, "root", sluice), connect(t, "app", sluice), connect(t, "root", etcd)
	check(t, errOf(root.RoleGrantPermission(bounded(t), "app", "w", "", clientv3.PermissionType(clientv3.PermWrite))))
	lease, err := root.Grant(bounded(t), 3600)
	check(t, err)
	check(t, errOf(root.Put(bounded(t), "z", "v", clientv3.WithLease(lease.ID))))
	compacted := putRevision(t, root, "k")
	kept := putRevision(t, root, "k")
	check(t, errOf(root.Compact(bounded(t), kept)))

	type ops = []clientv3.Op
	put := clientv3.OpPut("k", "changed")
	getAt := func(revision int64) clientv3.Op { return clientv3.OpGet("k", clientv3.WithRev(revision)) }
	for _, txn := range []struct {
		name      string
		then, not ops
		want      error
	}{
		{"a compacted revision", ops{put, getAt(compacted)}, nil, rpctypes.ErrCompacted},
		{"a future revision", ops{getAt(kept + 1000), put}, nil, rpctypes.ErrFutureRev},
		{"a forbidden range", ops{put, clientv3.OpGet("z")}, nil, rpctypes.ErrPermissionDenied},
		{"a forbidden nested put", ops{clientv3.OpTxn(nil, ops{clientv3.OpPut("y", "v")}, nil)}, nil,
			rpctypes.ErrPermissionDenied},
		{"a forbidden previous value", ops{clientv3.OpPut("w", "v", clientv3.WithPrevKV())}, nil,
			rpctypes.ErrPermissionDenied},
		{"a forbidden lease", ops{clientv3.OpPut("k", "v", clientv3.WithLease(lease.ID))}, nil,
			rpctypes.ErrPermissionDenied},
		{"a revision that is kept", ops{put, getAt(kept)}, nil, nil},
		{"a compacted revision in the other branch", ops{put}, ops{getAt(compacted)}, nil},
	} {
		if _, err := app.Txn(bounded(t)).Then(txn.then...).Else(txn.not...).Commit(); !errors.Is(err, txn.want) {
			t.Errorf("with %s: %v, want %v", txn.name, err, txn.want)
		}
		here, errHere := root.Get(bounded(t), "k")
		there, errThere := viaEtcd.Get(bounded(t), "k")
		check(t, errors.Join(errHere, errThere))
		if here.Header.Revision != there.Header.Revision {
			t.Errorf("after a transaction with %s, Sluice is at revision %d and etcd at %d",
				txn.name, here.Header.Revision, there.Header.Revision)
		}
	}
}

// Early releases of etcd 3.6 take a member's role from the change that updates its peer URLs.
func TestUpdatedLearnerStaysALearnerOnAnOlderEtcd(t *testing.T) {
	t.Parallel()
	c := startCluster(t, testkit.Sluice(t), need.Older(t, "3.6").Etcd)
	awaitClusterVersion(t, "3.6", c.Members...)
	sluice, etcd := connect(t, "", c.Members[0]), connect(t, "", c.Members[1])
	added, err := sluice.MemberAddAsLearner(bounded(t), []string{"http://" + need.Address(t)})
	check(t, err)
	check(t, errOf(sluice.MemberUpdate(bounded(t), added.Member.ID, []string{"http://" + need.Address(t)})))
	wantLearners(t, sluice, 1)
	wantLearners(t, etcd, 1)
}
