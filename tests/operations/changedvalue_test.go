//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
)

func TestSoleMemberRefusesOnlyItsChangedValue(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, noValueCache)
	client := connect(t, "", d)
	check(t, errOf(client.Put(bounded(t), "sound", "value")))
	put, err := client.Put(bounded(t), "bad", scrubbedValue)
	check(t, err)
	scrubReplace(t, d, "original value", "modified value")

	for range 2 { // before and after a restart
		wantDataLoss(t, errOf(client.Get(bounded(t), "bad")), "bad")
		wantDataLoss(t, errOf(client.Get(bounded(t), "", clientv3.WithPrefix())), "bad")
		wantDataLoss(t, downloadSnapshot(bounded(t), client), "bad")
		check(t, errOf(client.Get(bounded(t), "sound")))
		check(t, errOf(client.Put(bounded(t), "other", "value")))
		d.Kill()
		out, err := exec.CommandContext(bounded(t), testkit.Sluice(t), "doctor", "--data-dir", d.Dir).CombinedOutput()
		if err == nil || !strings.Contains(string(out), `key "bad"`) {
			t.Errorf("the doctor does not name the key: %v\n%s", err, out)
		}
		testkit.Start(t, d)
		client = connect(t, "", d)
	}
	if got := <-client.Watch(bounded(t), "sound", clientv3.WithRev(1)); len(got.Events) != 1 {
		t.Errorf("a watch of a sound key got %+v", got)
	}
	got := <-client.Watch(bounded(t), "bad", clientv3.WithRev(1))
	if !errors.Is(got.Err(), rpctypes.ErrCompacted) || got.CompactRevision != put.Header.Revision+1 || len(got.Events) > 0 {
		t.Errorf("a watch of the changed value got %+v", got)
	}
	if out, err := statusOf(t, d); err == nil || !strings.Contains(out, `"bad"`) {
		t.Errorf("the status does not name the key: %v\n%s", err, out)
	}

	events := client.Watch(bounded(t), "bad", clientv3.WithPrevKV())
	swap, err := client.Txn(bounded(t)).If(clientv3.Compare(clientv3.Value("bad"), "=", scrubbedValue)).
		Then(clientv3.OpPut("bad", "new")).Commit()
	check(t, err)
	if !swap.Succeeded {
		t.Fatal("the compare has seen the changed value")
	}
	if got := <-events; len(got.Events) != 1 || got.Events[0].PrevKv != nil {
		t.Errorf("the overwrite led to %+v", got)
	}
	wantDataLoss(t, errOf(client.Get(bounded(t), "bad", clientv3.WithRev(put.Header.Revision))), "bad")
	check(t, errOf(client.Compact(bounded(t), swap.Header.Revision)))
	eventually(t, func(ctx context.Context) error { return downloadSnapshot(ctx, client) })
	eventually(t, func(context.Context) error { return errOf(statusOf(t, d)) })
}

func TestChangedValueCanBeDeletedAndDisplacesNoBackup(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	backups := func() []string {
		files, err := filepath.Glob(filepath.Join(dir, "*.db"))
		check(t, err)
		return files
	}
	d := testkit.StartMember(t, noValueCache, "--scrub-interval=0", "--backup-dir="+dir, "--backup-interval=200ms",
		"--backup-keep=1")
	client := connect(t, "", d)
	check(t, errOf(client.Put(bounded(t), "bad", scrubbedValue)))
	patiently.Log(t, d, "saved a scheduled backup", 1)
	scrubReplace(t, d, "original value", "modified value")

	const failures = "sluice_backup_failures_total"
	patiently.Metric(t, d, failures, 1)
	sound := backups()
	patiently.Metric(t, d, failures, patiently.Metric(t, d, failures, 1)[failures]+2)
	if now := backups(); len(sound) == 0 || !slices.Equal(now, sound) {
		t.Errorf("the backups were %v, and are %v", sound, now)
	}

	wantDataLoss(t, errOf(client.Delete(bounded(t), "bad", clientv3.WithPrevKV())), "bad")
	left, err := client.Get(bounded(t), "bad")
	check(t, err)
	if left.Count != 0 {
		t.Fatal("the key was not deleted")
	}
	saved := strings.Count(d.Log(), "saved a scheduled backup")
	check(t, errOf(client.Compact(bounded(t), left.Header.Revision)))
	patiently.Log(t, d, "saved a scheduled backup", saved+1)
}

func TestSnapshotWithAChangedKeyIsRefused(t *testing.T) {
	t.Parallel()
	for _, compacted := range []bool{false, true} {
		d := testkit.StartMember(t)
		client := connect(t, "", d)
		put, err := client.Put(bounded(t), "original key", scrubbedValue)
		check(t, err)
		if compacted {
			check(t, errOf(client.Compact(bounded(t), put.Header.Revision, clientv3.WithCompactPhysical())))
		}
		check(t, downloadSnapshot(bounded(t), client))
		scrubReplace(t, d, "original key", "modified key")
		if err := downloadSnapshot(bounded(t), client); err == nil || !strings.Contains(err.Error(), "index") {
			t.Errorf("compacted: %t: got %v, want a difference from the index", compacted, err)
		}
	}
}

func TestScrubFindsAChangedValueThatTheCompactionHashThenShows(t *testing.T) {
	t.Parallel()
	hashes := map[uint32]bool{}
	for _, damage := range []bool{false, true} {
		d := testkit.StartMember(t, noValueCache, "--scrub-interval=100ms")
		client := connect(t, "", d)
		var revision int64
		for i := range 30 {
			put, err := client.Put(bounded(t), fmt.Sprint("k", i), map[int]string{15: scrubbedValue}[i])
			check(t, err)
			revision = put.Header.Revision
		}
		if damage {
			scrubReplace(t, d, "original value", "modified value")
			patiently.Log(t, d, changedLine+`","key":"k15"`, 1)
		}
		check(t, errOf(client.Compact(bounded(t), revision, clientv3.WithCompactPhysical())))
		hash, err := client.HashKV(bounded(t), d.Client, revision)
		check(t, err)
		hashes[hash.Hash] = true
	}
	if len(hashes) != 2 {
		t.Error("the damaged store has the hash of the sound one")
	}
}

func TestClusterWithAChangedValueOnEveryMemberKeepsServing(t *testing.T) {
	t.Parallel()
	c := newRepairCluster(t, noValueCache, "--scrub-interval=200ms").start()
	for _, d := range c.Members {
		client := connect(t, "", d)
		eventually(t, func(ctx context.Context) error { return errOf(client.Defragment(ctx, d.Client)) })
	}
	for _, d := range c.Members {
		c.damage(d, changeValue)
	}
	client := connect(t, "", c.Members...)
	for _, d := range c.Members {
		c.awaitLog(d, changedLine, 1)
	}
	c.keys["old/30"] = "new"
	eventually(t, func(ctx context.Context) error {
		put, err := client.Put(ctx, "old/30", "new")
		if err != nil {
			return err
		}
		return errOf(client.Compact(ctx, put.Header.Revision))
	})
	c.verify()
}
