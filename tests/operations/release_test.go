package operations

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/internal/testkit"
	"sluice/runtime/longtest"
)

func TestReleasedSnapshotsRestore(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	process.ForEachRelease(t, func(t *testing.T, release string) {
		t.Parallel()
		restoreBackupOf(t, release, nil, func(d *process.Daemon, _ int64) string {
			path := filepath.Join(t.TempDir(), "saved.db")
			check(t, errOf(d.Etcdctl(bounded(t), "", "--user=root:"+password, "snapshot", "save", path)))
			return path
		})
	})
}

func TestScheduledBackupOfEveryReleaseRestores(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, release := range process.NeedReleases(t)[1:] { // the first has no scheduled backups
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
	longtest.Only(t)
	t.Parallel()
	type change struct{ from, to string }
	changes, current := map[string]change{}, testkit.Sluice(t)
	for i, release := range process.NeedReleases(t)[1:] { // the first has no fence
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
	longtest.Only(t)
	t.Parallel()
	for _, release := range process.NeedReleases(t)[6:] { // those with auto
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
	for _, release := range process.NeedReleases(t)[4:] { // those that record changed values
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
	longtest.Only(t)
	t.Parallel()
	for _, release := range process.NeedReleases(t)[7:] { // those with these files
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
	longtest.Only(t)
	t.Parallel()
	_, backup := twoBackups(t)
	dir := t.TempDir()
	all := autoMembers(t, 1, "--initial-restore="+backup, "--backup-dir="+dir, "--backup-interval=200ms")
	d := all[0]
	d.Program = process.NeedReleases(t)[7] // 0.8.0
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
