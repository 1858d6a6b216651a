//go:build integration || long

package operations

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestReleasedSnapshotsRestore(t *testing.T) {
	t.Parallel()
	need.ForEachRelease(t, func(t *testing.T, release string) {
		t.Parallel()
		restoreBackupOf(t, release, nil, func(d *process.Daemon, _ int64) string {
			path := filepath.Join(t.TempDir(), "saved.db")
			check(t, errOf(testkit.Etcdctl(bounded(t), d, "--user=root:"+password, "snapshot", "save", path)))
			return path
		})
	})
}

func TestScheduledBackupOfEveryReleaseRestores(t *testing.T) {
	t.Parallel()
	for _, release := range need.Releases(t)[1:] { // the first has no scheduled backups
		dir := t.TempDir()
		flags := []string{"--backup-dir=" + dir, "--backup-interval=300ms"}
		restoreBackupOf(t, release, flags, func(_ *process.Daemon, revision int64) string {
			path, _ := awaitBackup(t, dir, revision)
			return path
		})
	}
}

// backupSource returns the path of a backup of d that includes revision.
type backupSource func(d *process.Daemon, revision int64) string

// restoreBackupOf fills a member that runs program, and restores its backup with this version.
func restoreBackupOf(t *testing.T, program string, flags []string, save backupSource) {
	source := newQuickCluster(t, []string{program}, flags...)
	check(t, source.Start(t.Context()))
	d := source.Members[0]
	enableAuth(t, d)
	root := connect(t, "root", d)
	lease, err := root.Grant(bounded(t), 3600)
	check(t, err)
	check(t, errOf(root.Put(bounded(t), "leased", "v", clientv3.WithLease(lease.ID))))
	revision := putRevision(t, root, "k")
	want, backup := keysAt(t, root, revision), save(d, revision)
	source.Kill()

	restored := newQuickCluster(t, []string{testkit.Sluice(t)})
	restoreCluster(t, sluiceRestore(t), backup, restored)
	wantBackupState(t, restored.Members[0], want, 0, lease.ID)
}

// Each version scrubs together with the other, and stays fenced on a marker that the other has written.
func TestFenceSurvivesUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	type change struct{ from, to string }
	changes, current := map[string]change{}, testkit.Sluice(t)
	for i, release := range need.Releases(t)[1:] { // the first has no fence
		changes[fmt.Sprint("upgrade from release ", i+2)] = change{release, current}
		changes[fmt.Sprint("rollback to release ", i+2)] = change{current, release}
	}
	for name, c := range changes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := newQuickCluster(t, []string{c.from, c.to, c.to}, scrubContinuously)
			check(t, cluster.Start(t.Context()))
			victim := cluster.Members[0]
			client := connect(t, "", victim)
			eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "k", scrubbedValue)) })
			awaitCleanScrub(t, victim)
			scrubReplace(t, victim, "original value", "modified value")
			awaitFencedProbe(t, victim)
			eventually(t, func(context.Context) error { return errOf(os.Stat(fenceMarker(victim))) })

			cluster.Kill() // without peers, only the marker can fence the member again
			victim.Program = c.to
			check(t, victim.Spawn())
			awaitFencedProbe(t, victim)
		})
	}
}

// The logs have a release's membership changes, and a waiting member has its joining ticket.
func TestUpgradeDuringAReplacementKeepsTheTicketAndTheData(t *testing.T) {
	t.Parallel()
	for _, release := range need.Releases(t)[6:] { // those with auto
		cluster := newQuickCluster(t, []string{release, release, release}, auto, "--strict-reconfig-check")
		all, emptied := cluster.Members, cluster.Members[2]
		spawnAll(t, all...)
		awaitVoters(t, "", all...)
		putRevision(t, connect(t, "", all[0]), "kept")
		loseDisks(t, all[1])
		spawnAll(t, all[1])
		awaitVoters(t, "", all...)
		cluster.Kill()

		loseDisks(t, emptied)
		ticketOf := func(program string) string {
			emptied.Kill()
			emptied.Program = program
			spawnAll(t, emptied)
			awaitReadyz(t, emptied, "waits for a response")
			ticket, err := os.ReadFile(filepath.Join(emptied.Dir, "member", "snap", ".ticket"))
			check(t, err)
			return string(ticket)
		}
		current := testkit.Sluice(t)
		if before, after := ticketOf(release), ticketOf(current); before != after {
			t.Errorf("the ticket %q has become %q", before, after)
		}
		all[0].Program, all[1].Program = current, current
		spawnAll(t, all[:2]...)
		awaitVoters(t, "", all...)
		wantKeyNames(t, "kept", all...)
	}
}

func TestChangedValueThatAReleaseFoundStaysRefused(t *testing.T) {
	t.Parallel()
	for _, release := range need.Releases(t)[4:] { // those that record changed values
		d := testkit.Member(t, release, noValueCache)
		testkit.Start(t, d)
		check(t, errOf(connect(t, "", d).Put(bounded(t), "bad", scrubbedValue)))
		scrubReplace(t, d, "original value", "modified value")
		wantDataLoss(t, errOf(connect(t, "", d).Get(bounded(t), "bad")), "bad")
		check(t, d.Stop())
		startAs(t, d, testkit.Sluice(t))
		wantDataLoss(t, errOf(connect(t, "", d).Get(bounded(t), "bad")), "bad")
	}
}

func TestNoticeAndRetiredMarkOfAReleaseSurviveTheUpgrade(t *testing.T) {
	t.Parallel()
	for _, release := range need.Releases(t)[7:] { // those with these files
		cluster := newQuickCluster(t, []string{release, release, release}, auto, "--strict-reconfig-check")
		all, d := cluster.Members, cluster.Members[1]
		spawnAll(t, all...)
		awaitVoters(t, "", all...)
		check(t, d.Stop())
		superseded, replacement := d.Dir, d.Dir+"-root-disk"
		d.Dir = replacement
		spawnAll(t, d)
		awaitVoters(t, "", all...)
		const notice = "m2 started without its data, and so replaced itself"
		awaitNotice(t, d, notice)
		check(t, d.Stop())
		d.Dir = superseded
		spawnAll(t, d)
		wantExitCode(t, d, 1, "below the mount point")
		cluster.Kill() // without peers, only the mark can stop the member

		for _, member := range all {
			member.Program = testkit.Sluice(t)
		}
		spawnAll(t, d)
		wantExitCode(t, d, 1, "below the mount point")
		d.Dir = replacement
		spawnAll(t, all...)
		awaitVoters(t, "", all...)
		awaitNotice(t, d, notice)
	}
}

func TestRevisionOfSixteenDigitsNeverFallsInARestore(t *testing.T) {
	t.Parallel()
	_, backup := twoBackups(t)
	dir := t.TempDir()
	all := autoMembers(t, 1, "--initial-restore="+backup, "--backup-dir="+dir, "--backup-interval=200ms")
	d := all[0]
	d.Program = need.Releases(t)[7] // 0.8.0
	spawnAll(t, d)
	awaitVoters(t, "", d)
	before := putRevision(t, connect(t, "", d), "kept")
	awaitBackup(t, dir, before)

	loseDisks(t, d)
	d.Program = testkit.Sluice(t)
	giveFlags(all, latest)
	spawnAll(t, d)
	awaitVoters(t, "", d)
	if after := currentRevision(t, connect(t, "", d)); before < 1e15 || after <= before {
		t.Errorf("the revision has gone from %d to %d", before, after)
	}
}

func TestFreelistThatAReleaseStoredSurvivesUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	const keys, valueBytes = 48, 1 << 20           // a small database stores no freelist
	for _, release := range need.Releases(t)[8:] { // those that store it
		d := startCluster(t, release).Members[0]
		want := map[string]string{}
		// Each round frees pages, and reuses those that the previous program has listed.
		for round, next := range []string{testkit.Sluice(t), release, testkit.Sluice(t)} {
			client := connect(t, "", d)
			for i := 0; i < keys; i += 1 + 3*round {
				key := fmt.Sprint("k", i)
				want[key] = strings.Repeat(string(rune('0'+round+i)), valueBytes)
				check(t, errOf(client.Put(bounded(t), key, want[key])))
			}
			check(t, errOf(client.Delete(bounded(t), fmt.Sprint("k", round+1))))
			delete(want, fmt.Sprint("k", round+1))
			check(t, errOf(client.Compact(bounded(t), currentRevision(t, client), clientv3.WithCompactPhysical())))
			check(t, d.Stop())
			if !storesFreelist(t, databaseOf(d)) {
				t.Fatalf("%s has stored no freelist", d.Program)
			}
			startAs(t, d, next)
			got, err := connect(t, "", d).Get(bounded(t), "k", clientv3.WithPrefix())
			check(t, err)
			if len(got.Kvs) != len(want) {
				t.Fatalf("%s serves %d keys, want %d", next, len(got.Kvs), len(want))
			}
			for _, kv := range got.Kvs {
				if string(kv.Value) != want[string(kv.Key)] {
					t.Fatalf("%s serves another value for %s", next, kv.Key)
				}
			}
		}
	}
}

// storesFreelist reads the newer of bbolt's two meta pages.
func storesFreelist(t *testing.T, path string) bool {
	t.Helper()
	const pageSizeAt, freelistAt, txIDAt = 24, 48, 64
	meta, err := os.ReadFile(path)
	check(t, err)
	order := binary.NativeEndian
	if second := meta[order.Uint32(meta[pageSizeAt:]):]; order.Uint64(second[txIDAt:]) > order.Uint64(meta[txIDAt:]) {
		meta = second
	}
	return order.Uint64(meta[freelistAt:]) != math.MaxUint64
}

func TestBackupsThatAReleaseMarkedAsContinuedExpire(t *testing.T) {
	t.Parallel()
	for _, release := range need.Releases(t)[8:] { // those with the marker
		dir := t.TempDir()
		all := autoMembers(t, 1, "--backup-dir="+dir, "--backup-interval=200ms", "--backup-keep=2")
		d := all[0]
		d.Program = release
		spawnAll(t, d)
		awaitVoters(t, "", d)
		awaitBackup(t, dir, putRevision(t, connect(t, "", d), "kept"))
		loseDisks(t, d)
		earlier := backupsIn(t, dir, "")

		giveFlags(all, latest, "--backup-interval=1h") // the release then prunes nothing
		spawnAll(t, d)
		awaitVoters(t, "", d)
		eventually(t, func(context.Context) error { return errOf(os.Stat(filepath.Join(dir, ".sluice-continued"))) })
		check(t, d.Stop())
		for _, path := range earlier {
			check(t, errOf(os.Stat(path)))
		}

		d.Program = testkit.Sluice(t)
		giveFlags(all, scrubContinuously, "--backup-interval=200ms")
		spawnAll(t, d)
		awaitVoters(t, "", d)
		client := connect(t, "", d)
		eventually(t, func(context.Context) error {
			putRevision(t, client, "later")
			for _, path := range earlier {
				if _, err := os.Stat(path); err == nil {
					return fmt.Errorf("%s has not expired", path)
				}
			}
			return nil
		})
	}
}
