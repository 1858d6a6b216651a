//go:build integration || long

package operations

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

const (
	// sumMismatch is in every message about records that differ from their stored sum.
	sumMismatch = "stored sum of checksums"

	soundAmount, damagedAmount = "amount=1000", "amount=9000"
)

// replaceInFile changes every occurrence of old in a file that no member has open.
func replaceInFile(t *testing.T, path, old, with string) {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	if !bytes.Contains(data, []byte(old)) {
		t.Fatalf("%q is not in %s", old, path)
	}
	check(t, os.WriteFile(path, bytes.ReplaceAll(data, []byte(old), []byte(with)), 0o600))
}

// voidSum commits to a stopped member's database as another program would. Only a comparison with its peers can then
// show a changed value.
func voidSum(t *testing.T, d *process.Daemon) {
	t.Helper()
	db, err := bolt.Open(databaseOf(d), 0o600, &bolt.Options{NoFreelistSync: true})
	check(t, err)
	check(t, errors.Join(db.Update(func(*bolt.Tx) error { return nil }), db.Close()))
}

func doctorOf(t *testing.T, d *process.Daemon) (string, error) {
	out, err := exec.CommandContext(bounded(t), testkit.Sluice(t), "doctor", "--data-dir", d.Dir).CombinedOutput()
	return string(out), err
}

// startWithAmount starts three members, stores soundAmount, and stops the last one.
func startWithAmount(t *testing.T, flags ...string) (c *repairCluster, stopped *process.Daemon) {
	c = newRepairCluster(t, flags...)
	check(t, c.Start(t.Context()))
	stopped = c.Members[2]
	client := connect(t, "", stopped)
	eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "account", soundAmount)) })
	check(t, stopped.Stop())
	return c, stopped
}

// readAmount reads d's own copy. It fails the test if that is served with the wrong value.
func readAmount(ctx context.Context, t *testing.T, client *clientv3.Client) error {
	got, err := client.Get(ctx, "account", clientv3.WithSerializable())
	if err == nil && (len(got.Kvs) != 1 || string(got.Kvs[0].Value) != soundAmount) {
		t.Fatalf("the member has served %v", got.Kvs)
	}
	return err
}

func TestValueDamagedWhileStoppedIsNeverServedAndIsRepaired(t *testing.T) {
	t.Parallel()
	c, d := startWithAmount(t)
	replaceInFile(t, databaseOf(d), soundAmount, damagedAmount)
	check(t, d.Spawn())
	client := connect(t, "", d)
	eventually(t, func(ctx context.Context) error { return readAmount(ctx, t, client) })
	c.awaitLog(d, repairedLine, 1)
	eventually(t, func(context.Context) error { return errOf(statusOf(t, d)) })
	check(t, downloadSnapshot(bounded(t), client))
}

func TestMemberWithAMismatchIsUnfencedIfItsPeersAgree(t *testing.T) {
	t.Parallel()
	c, d := startWithAmount(t, "--auto-repair=false")
	replaceInFile(t, databaseOf(d), soundAmount, damagedAmount)
	check(t, d.Spawn())
	client := connect(t, "", d)
	eventually(t, func(ctx context.Context) error {
		if readAmount(ctx, t, client) == nil || !strings.Contains(d.Log(), "differs from the majority at index") {
			return fmt.Errorf("%s is not outvoted", d.Name)
		}
		return nil
	})
	check(t, d.Stop())

	replaceInFile(t, databaseOf(d), damagedAmount, soundAmount)
	check(t, d.Spawn())
	c.awaitLog(d, "lifted the fence", 1)
	eventually(t, func(ctx context.Context) error { return readAmount(ctx, t, client) })
	eventually(t, func(context.Context) error { return errOf(statusOf(t, d)) })
	check(t, downloadSnapshot(bounded(t), client))
}

func TestSoleMemberReportsDamageFromBeforeItsStartAndKeepsItsBackups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := testkit.StartMember(t, "--scrub-interval=100ms", "--backup-dir="+dir, "--backup-interval=200ms",
		"--backup-keep=1")
	client := connect(t, "", d)
	put, err := client.Put(bounded(t), "account", soundAmount)
	check(t, err)
	awaitBackup(t, dir, put.Header.Revision)
	check(t, d.Stop())
	sound := backupsIn(t, dir, "")
	replaceInFile(t, databaseOf(d), soundAmount, damagedAmount)

	for range 2 { // before and after a start has seen the damage
		if out, err := doctorOf(t, d); err == nil || !strings.Contains(out, sumMismatch) {
			t.Errorf("the doctor does not report the damage: %v\n%s", err, out)
		}
		check(t, d.Spawn())
		awaitFencedProbe(t, d)
		if out, err := statusOf(t, d); err == nil || !strings.Contains(out, "member/snap/changed-values") {
			t.Fatalf("the status does not report the damage and the way out: %v\n%s", err, out)
		}
		client = connect(t, "", d)
		patiently.Metric(t, d, "sluice_scrub_rounds_total", 2) // its own scrubs do not lift the fence
		awaitFencedProbe(t, d)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		if readAmount(ctx, t, client) == nil || downloadSnapshot(bounded(t), client) == nil {
			t.Error("the member has served a read or a snapshot")
		}
		cancel()
		if now := backupsIn(t, dir, ""); !slices.Equal(now, sound) {
			t.Errorf("the backups were %v, and are %v", sound, now)
		}
		d.Kill()
	}

	check(t, os.Remove(filepath.Join(d.Dir, "member/snap/changed-values")))
	testkit.Start(t, d)
	client = connect(t, "", d)
	awaitBackup(t, dir, putRevision(t, client, "accepted"))
	eventually(t, func(context.Context) error { return errOf(statusOf(t, d)) })

	check(t, d.Stop())
	replaceInFile(t, databaseOf(d), damagedAmount, "amount=5000")
	check(t, d.Spawn())
	patiently.Log(t, d, sumMismatch, 1) // the accepted data is protected again
}

func TestDamageBeforeAStartIsFoundInEveryKindOfRecord(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"live key", "live value", "old value", "deleted key"} {
		t.Run(target, func(t *testing.T) {
			t.Parallel()
			d := testkit.StartMember(t, "--bootstrap-defrag-threshold-megabytes=1")
			client, ctx := connect(t, "", d), bounded(t)
			check(t, errOf(client.Put(ctx, "live key", "live value")))
			check(t, errOf(client.Put(ctx, "filler", strings.Repeat("f", 1<<20))))
			check(t, errOf(client.Defragment(ctx, d.Client)))
			check(t, errOf(client.Compact(ctx, putRevision(t, client, "filler"), clientv3.WithCompactPhysical())))
			check(t, errOf(client.Put(ctx, "deleted key", "old value")))
			check(t, errOf(client.Delete(ctx, "deleted key")))
			check(t, d.Stop())
			replaceInFile(t, databaseOf(d), target, strings.ToUpper(target))
			check(t, d.Spawn())
			awaitFencedProbe(t, d)
			if log := testkit.WholeLog(t, d); !strings.Contains(log, sumMismatch) ||
				!strings.Contains(log, "finished defragmenting") {
				t.Errorf("want a defragmentation at the start, and then a mismatch:\n%s", log)
			}
		})
	}
}

func TestRestoreRefusesADatabaseWithAChangedValue(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t)
	check(t, errOf(connect(t, "", d).Put(bounded(t), "account", soundAmount)))
	check(t, d.Stop())
	replaceInFile(t, databaseOf(d), soundAmount, damagedAmount)
	target := testkit.Member(t, testkit.Sluice(t))
	out, err := restoreCommand(t, sluiceRestore(t), databaseOf(d), target, "--skip-hash-check").CombinedOutput()
	if err == nil || !strings.Contains(string(out), sumMismatch) {
		t.Errorf("the restore ended with %v:\n%s", err, out)
	}
}

func wantNoSumMismatch(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		if _, err := os.Stat(filepath.Join(d.Dir, "member/snap/changed-values")); err == nil ||
			strings.Contains(d.Log(), sumMismatch) {
			t.Fatalf("false alarm on %s:\n%s", d.Name, d.Log())
		}
	}
}
