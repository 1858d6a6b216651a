//go:build integration || long

package operations

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

const damagedLeaseTTL = 1234567

// changeTables adds a user, a role and a lease, and removes others.
func changeTables(t *testing.T, d *process.Daemon, name string) {
	t.Helper()
	client, ctx := connect(t, "", d), bounded(t)
	eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, name, "")) })
	for _, name := range []string{name, name + "-gone"} {
		check(t, errOf(client.RoleAdd(ctx, name)))
		check(t, errOf(client.RoleGrantPermission(ctx, name, "/app/", "/app0", clientv3.PermissionType(clientv3.PermRead))))
		check(t, errOf(client.UserAddWithOptions(ctx, name, "", &clientv3.UserAddOptions{NoPassword: true})))
	}
	check(t, errOf(client.RoleAdd(ctx, name+"-reader")))
	check(t, errOf(client.UserGrantRole(ctx, name, name+"-reader")))
	check(t, errOf(client.Grant(ctx, damagedLeaseTTL)))
	lease, err := client.Grant(ctx, 600)
	check(t, err)
	check(t, errOf(client.Defragment(ctx, d.Client)))
	check(t, errOf(client.Revoke(ctx, lease.ID)))
	check(t, errOf(client.UserDelete(ctx, name+"-gone")))
	check(t, errOf(client.RoleDelete(ctx, name+"-gone")))
}

func TestDamagedUserRoleOrLeaseIsNotServed(t *testing.T) {
	t.Parallel()
	varint := func(n uint64) string { return string(binary.AppendUvarint(nil, n)) }
	for name, change := range map[string][2]string{
		"role":  {"/app0", "/qpp0"},
		"user":  {"\x1a\x0abob-reader", "\x1a\x0abob-writer"},
		"lease": {varint(damagedLeaseTTL), varint(damagedLeaseTTL + 1)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := testkit.StartMember(t)
			changeTables(t, d, "bob")
			check(t, d.Stop())
			replaceInFile(t, databaseOf(d), change[0], change[1])
			if out, err := doctorOf(t, d); err == nil || !strings.Contains(out, sumMismatch) {
				t.Fatalf("the doctor does not report the damage: %v\n%s", err, out)
			}
			check(t, d.Spawn())
			awaitFencedProbe(t, d)

			check(t, d.Stop())
			check(t, os.Remove(filepath.Join(d.Dir, "member/snap/changed-values")))
			testkit.Start(t, d)
			changeTables(t, d, "accepted")
			check(t, d.Stop())
			testkit.Start(t, d)
			wantNoSumMismatch(t, d)
		})
	}
}

func TestSumOfTheTablesSurvivesUpgradesAndRollbacks(t *testing.T) {
	t.Parallel()
	sluice, release, etcd := testkit.Sluice(t), need.LatestRelease(t), need.Oracle(t).Etcd
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, []string{release, sluice, sluice}[:size]...)
			d := c.Members[0]
			for i, program := range []string{sluice, release, sluice, etcd, sluice, etcd, release, sluice} {
				changeTables(t, d, fmt.Sprint("user", i))
				check(t, d.Stop())
				startAs(t, d, program)
				wantNoSumMismatch(t, c.Members...)
			}
			putRevision(t, connect(t, "", d), "k")
			check(t, d.Stop())
			replaceInFile(t, databaseOf(d), "/app0", "/qpp0") // in roles that every program has written
			check(t, d.Spawn())
			awaitFencedProbe(t, d)
		})
	}
}

func TestSumOfTheRecordsKeepsItsMeaningAcrossReleases(t *testing.T) {
	t.Parallel()
	sluice, release := testkit.Sluice(t), need.LatestRelease(t)
	for _, programs := range [][2]string{{release, sluice}, {sluice, release}} {
		d := startCluster(t, programs[0]).Members[0]
		changeTables(t, d, "bob")
		check(t, errOf(connect(t, "", d).Put(bounded(t), "account", soundAmount)))
		check(t, d.Stop())
		replaceInFile(t, databaseOf(d), soundAmount, damagedAmount)
		d.Program = programs[1]
		check(t, d.Spawn())
		patiently.Log(t, d, sumMismatch, 1)
	}
}
