//go:build integration || long

package operations

import (
	"context"
	"errors"
	"io"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

var (
	limitedRoles = []string{"monitor", "backup", "maintenance"} // each has a user of its name
	roleFlags    = []string{"--monitor-role=monitor", "--backup-role=backup", "--maintenance-role=maintenance"}
)

// privilegedCall needs root, or with roleFlags the given role.
type privilegedCall struct {
	name, role string
	call       func() error
}

func privilegedCalls(ctx context.Context, c *clientv3.Client, revision int64) []privilegedCall {
	m := pb.NewMaintenanceClient(c.ActiveConnection())
	alarm := func(action pb.AlarmRequest_AlarmAction) error {
		return errOf(m.Alarm(ctx, &pb.AlarmRequest{Action: action, MemberID: 1, Alarm: pb.AlarmType_NOSPACE}))
	}
	return []privilegedCall{
		{"Snapshot", "backup", func() error {
			snapshot, err := c.SnapshotWithVersion(ctx)
			if err != nil {
				return err
			}
			return errors.Join(errOf(io.Copy(io.Discard, snapshot.Snapshot)), snapshot.Snapshot.Close())
		}},
		{"Compact", "maintenance", func() error { return errOf(c.Compact(ctx, revision)) }},
		{"Defragment", "maintenance", func() error { return errOf(m.Defragment(ctx, &pb.DefragmentRequest{})) }},
		{"Hash", "maintenance", func() error { return errOf(m.Hash(ctx, &pb.HashRequest{})) }},
		{"HashKV", "maintenance", func() error { return errOf(m.HashKV(ctx, &pb.HashKVRequest{})) }},
		{"disarm", "maintenance", func() error { return alarm(pb.AlarmRequest_DEACTIVATE) }},
		{"raise an alarm", "", func() error { return alarm(pb.AlarmRequest_ACTIVATE) }},
		{"MoveLeader", "", func() error { return errOf(c.MoveLeader(ctx, 1)) }},
		{"Downgrade", "", func() error { return errOf(m.Downgrade(ctx, &pb.DowngradeRequest{})) }},
		{"MemberAdd", "", func() error { return errOf(c.MemberAddAsLearner(ctx, []string{"http://127.0.0.1:1"})) }},
		{"MemberRemove", "", func() error { return errOf(c.MemberRemove(ctx, 1)) }},
		{"MemberUpdate", "", func() error { return errOf(c.MemberUpdate(ctx, 1, []string{"http://127.0.0.1:1"})) }},
		{"MemberPromote", "", func() error { return errOf(c.MemberPromote(ctx, 1)) }},
		{"UserList", "", func() error { return errOf(c.UserList(ctx)) }},
		{"UserGrantRole", "", func() error { return errOf(c.UserGrantRole(ctx, "app", "root")) }},
		{"AuthDisable", "", func() error { return errOf(c.AuthDisable(ctx)) }},
		{"Range", "", func() error { return errOf(c.Get(ctx, "z")) }},
		{"Put", "", func() error { return errOf(c.Put(ctx, "z", "")) }},
	}
}

func TestRolesAllowOnlyTheirMethodsAndOnlyWhereTheyAreNamed(t *testing.T) {
	t.Parallel()
	c := newCluster(t, testkit.Sluice(t), testkit.Sluice(t), need.Oracle(t).Etcd)
	named := c.Members[0]
	named.Extra = append(named.Extra, roleFlags...)
	check(t, c.Start(t.Context()))
	setup := connect(t, "", named)
	for _, name := range limitedRoles {
		check(t, errOf(setup.UserAdd(bounded(t), name, password)))
		check(t, errOf(setup.RoleAdd(bounded(t), name)))
		check(t, errOf(setup.UserGrantRole(bounded(t), name, name)))
	}
	check(t, errOf(setup.Put(bounded(t), "k", "old")))
	put, err := setup.Put(bounded(t), "k", "new")
	check(t, err)
	enableAuth(t, named)
	for _, d := range c.Members {
		for _, user := range append([]string{"app"}, limitedRoles...) {
			for _, row := range privilegedCalls(bounded(t), connect(t, user, d), put.Header.Revision) {
				want := rpctypes.ErrPermissionDenied
				if d == named && user == row.role {
					want = nil
				}
				if err := rpctypes.Error(row.call()); !errors.Is(err, want) {
					t.Errorf("%s by %s on %s: %v, want %v", row.name, user, d.Name, err, want)
				}
			}
		}
		// Every member has applied the compaction, whether or not it knows the role.
		_, err := connect(t, "root", d).Get(bounded(t), "k", clientv3.WithRev(put.Header.Revision-1))
		if !errors.Is(err, rpctypes.ErrCompacted) {
			t.Errorf("%s has not compacted: %v", d.Name, err)
		}
	}
	maintainer := connect(t, "maintenance", named)
	check(t, errOf(connect(t, "root", named).UserRevokeRole(bounded(t), "maintenance", "maintenance")))
	if _, err := maintainer.Defragment(bounded(t), named.Client); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("after the role was revoked: %v", err)
	}
}
