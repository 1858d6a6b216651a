//go:build long

package operations

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

// dropKey lowers the page's element count.
func dropKey(page []byte) {
	binary.NativeEndian.PutUint16(page[10:], binary.NativeEndian.Uint16(page[10:])-1)
}

func TestDamagedDatabaseIsRepairedOnceAtStart(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t).start()
	d := c.Members[2]
	d.Kill()
	c.damage(d, zeroPage)
	damaged := c.read(databaseOf(d))
	check(t, d.Spawn())
	c.awaitLog(d, repairedLine, 1)
	c.verify()

	d.Kill()
	c.damage(d, zeroPage)
	c.expectRefusedStart(d, "an earlier repair left")
	if !bytes.Equal(c.read(oldDatabaseOf(d)), damaged) {
		t.Error("the old database was changed")
	}
}

func TestDamageUnderLoadIsFencedAndRepaired(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			// The refill of the value cache after a repair could read the next damage before the scrubber does. The member
			// would then stop and be repaired without a verdict.
			c := newRepairCluster(t, "--scrub-interval=200ms", "--value-cache-bytes=-1").start()
			d := c.Members[2]
			for _, member := range c.Members { // leaves no free page with the value, which a commit could be reusing
				client := connect(t, "", member)
				eventually(t, func(ctx context.Context) error { return errOf(client.Defragment(ctx, member.Client)) })
			}
			stop := c.write()
			for i, change := range []pageDamage{changeValue, dropKey, zeroPage} {
				makeLeader(t, "", c.Cluster, map[string]*process.Daemon{"leader": d, "follower": c.Members[0]}[role])
				c.damage(d, change)
				c.awaitLog(d, "fenced this member", i+1)
				c.awaitLog(d, repairedLine, i+1)
				c.awaitLog(d, "lifted the fence", i+1)
				check(t, os.Remove(oldDatabaseOf(d)))
			}
			stop()
			c.verify()
			if strings.Contains(testkit.WholeLog(t, c.Members[:2]...), "fenced this member") {
				t.Error("an intact member was fenced")
			}
			t.Logf("%d acknowledged writes", len(c.keys))
		})
	}
}

func TestRemovedDatabaseIsRepairedAndEtcdOpensIt(t *testing.T) {
	t.Parallel()
	etcd := need.Oracle(t).Etcd
	c := newRepairCluster(t).start()
	d := c.Members[2]
	stop := c.write()
	check(t, os.Remove(databaseOf(d))) // the running member stops and restarts by itself
	c.awaitLog(d, "lifted the fence", 1)
	d.Kill()
	check(t, os.Remove(databaseOf(d)))
	check(t, d.Spawn())
	c.awaitLog(d, repairedLine, 1)
	d.Kill()
	if _, err := os.Stat(oldDatabaseOf(d)); err == nil {
		t.Error("an empty database was kept, and would block the next repair")
	}
	d.Extra = slices.DeleteFunc(d.Extra, func(flag string) bool { return flag == "--auto-repair" })
	startAs(t, d, etcd)
	stop()
	c.verify()
}

func TestRepairWaitsForQuorumAndAnnouncesItself(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t).start()
	down, d := c.Members[1], c.Members[2]
	status, err := connect(t, "", d).Status(bounded(t), d.Client)
	check(t, err)
	down.Kill()
	d.Kill()
	c.damage(d, zeroPage)
	damaged := c.read(databaseOf(d))
	check(t, d.Spawn())
	c.awaitLog(d, "repair is waiting", 1)
	c.expectResponse(d, status.Header.ClusterId, "status", "", `"repairing":true`)
	c.expectResponse(d, status.Header.ClusterId+1, "status", "", "cluster ID mismatch")
	check(t, d.Stop())
	if wait := d.State().Sys().(syscall.WaitStatus); wait.Signal() != syscall.SIGTERM {
		t.Errorf("the waiting member ended with %v, want SIGTERM", d.State())
	}
	if !bytes.Equal(c.read(databaseOf(d)), damaged) {
		t.Error("the database was changed without a donor")
	}

	check(t, d.Spawn())
	check(t, down.Spawn()) // it has had no scrub pass since
	c.awaitLog(d, repairedLine, 1)
	c.verify()
}

func TestDonorGuardsItsDatabase(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t)
	donor, disabled, requester := c.Members[0], c.Members[1], c.Members[2]
	disabled.Extra = append(disabled.Extra, "--auto-repair=false")
	c.start()
	status, err := connect(t, "", requester).Status(bounded(t), requester.Client)
	check(t, err)
	cluster, id := status.Header.ClusterId, status.Header.MemberId
	from := func(id uint64) string { return fmt.Sprintf(`{"member":%d,"applyVersion":1}`, id) }

	c.expectResponse(donor, cluster, "repair", from(id), soughtValue)
	c.expectResponse(donor, cluster+1, "repair", from(id), "cluster ID mismatch")
	c.expectResponse(donor, cluster, "repair", from(id+1), "not a member")
	c.expectResponse(donor, cluster, "repair", "{", "decode repair request")
	c.expectResponse(disabled, cluster, "repair", from(id), "without --auto-repair")
	enableAuth(t, donor)
	c.expectResponse(donor, cluster, "repair", from(id), "does not require peer certificates")
}

func TestRepairWithAuthUsesPeerCertificates(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "peers")
	flags := append(testkit.TLSFlags(t, "--peer-", ca, ca.Issue(t, "peer")), "--peer-client-cert-auth")
	c := newRepairCluster(t, flags...)
	c.SecurePeers()
	c.start()
	enableAuth(t, c.Members[0])
	d := c.Members[2]
	d.Kill()
	c.damage(d, zeroPage)
	check(t, d.Spawn())
	c.awaitLog(d, "lifted the fence", 1)
	client := connect(t, "root", d)
	eventually(t, func(ctx context.Context) error {
		got, err := client.Get(ctx, "old/30")
		if err == nil && (len(got.Kvs) != 1 || string(got.Kvs[0].Value) != c.keys["old/30"]) {
			t.Fatalf("got %v", got.Kvs)
		}
		return err
	})
}
