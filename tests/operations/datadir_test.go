//go:build integration || long

package operations

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestReleasedDataDirectoryOpensWhole(t *testing.T) {
	t.Parallel()
	need.ForEachRelease(t, alternateOnOneDirectory)
}

// alternateOnOneDirectory upgrades a release's data directory, rolls it back, and also opens it with etcd.
func alternateOnOneDirectory(t *testing.T, release string) {
	t.Parallel()
	current, etcd := testkit.Sluice(t), need.Oracle(t).Etcd
	for name, c := range map[string]struct {
		flag string
		kill bool
	}{
		"clean stop":                 {"--snapshot-count=10000", false},
		"kill after snapshots":       {"--snapshot-count=25", true},
		"kill with unflushed writes": {"--backend-batch-interval=1h", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newCluster(t, release).Members[0]
			d.Extra = append(d.Extra, c.flag)
			startAs(t, d, release)
			populate(t, d)
			want := dump(t, d)
			for _, program := range []string{current, release, current, etcd, current} {
				if c.kill {
					d.Kill()
				} else {
					check(t, d.Stop())
				}
				startAs(t, d, program)
				if got := dump(t, d); got != want {
					t.Fatalf("%s serves\n%s\nwant\n%s", program, got, want)
				}
			}
			check(t, errOf(connect(t, "root", d).AlarmDisarm(bounded(t), &clientv3.AlarmMember{})))
			check(t, errOf(connect(t, "app", d).Put(bounded(t), "k", "after the upgrade")))
		})
	}
}

// populate writes every kind of replicated state.
func populate(t *testing.T, d *process.Daemon) {
	t.Helper()
	enableAuth(t, d)
	c, ctx := connect(t, "root", d), bounded(t)
	for i := range 40 {
		check(t, errOf(c.Put(ctx, fmt.Sprint("k", i%7), fmt.Sprint(i))))
		if i%6 == 0 {
			check(t, errOf(c.Delete(ctx, fmt.Sprint("k", i%5))))
		}
	}
	check(t, errOf(c.Compact(ctx, 30, clientv3.WithCompactPhysical())))
	for i := range int64(3) {
		lease, err := c.Grant(ctx, 3600+i)
		check(t, err)
		check(t, errOf(c.Put(ctx, fmt.Sprint("leased", i), "v", clientv3.WithLease(lease.ID))))
		if i == 0 {
			check(t, errOf(c.Revoke(ctx, lease.ID)))
		}
	}
	absent := newCluster(t, d.Program, d.Program).Members // never started
	removed, err := c.MemberAddAsLearner(ctx, []string{absent[0].Peer})
	check(t, err)
	check(t, errOf(c.MemberRemove(ctx, removed.Member.ID)))
	check(t, errOf(c.MemberAddAsLearner(ctx, []string{absent[1].Peer})))
	check(t, errOf(pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{
		Action: pb.AlarmRequest_ACTIVATE, MemberID: removed.Header.MemberId, Alarm: pb.AlarmType_NOSPACE,
	})))
}

// dump describes all replicated state that clients can see.
func dump(t *testing.T, d *process.Daemon) string {
	t.Helper()
	c, ctx := connect(t, "root", d), bounded(t)
	hash, err := c.HashKV(ctx, d.Client, 0)
	check(t, err)
	lines := []string{fmt.Sprintln("hash", hash.Hash, hash.CompactRevision, hash.Header.ClusterId)}
	for rev := hash.CompactRevision; rev <= hash.Header.Revision; rev++ {
		keys, err := c.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(rev))
		check(t, err)
		lines = append(lines, fmt.Sprintln("revision", rev, keys.Kvs))
	}
	leases, err := c.Leases(ctx)
	check(t, err)
	for _, lease := range leases.Leases {
		l, err := c.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
		check(t, err)
		lines = append(lines, fmt.Sprintf("lease %d %d %s\n", l.ID, l.GrantedTTL, l.Keys))
	}
	for _, name := range []string{"root", "app"} {
		user, err := c.UserGet(ctx, name)
		check(t, err)
		role, err := c.RoleGet(ctx, name)
		check(t, err)
		lines = append(lines, fmt.Sprintln("user", name, user.Roles, role.Perm))
	}
	auth, err := c.AuthStatus(ctx)
	check(t, err)
	alarms, err := c.AlarmList(ctx)
	check(t, err)
	members, err := c.MemberList(ctx)
	check(t, err)
	lines = append(lines, fmt.Sprintln("auth", auth.Enabled, auth.AuthRevision),
		fmt.Sprintln("alarms", alarms.Alarms), fmt.Sprintln("members", members.Members))
	slices.Sort(lines)
	return strings.Join(lines, "")
}
