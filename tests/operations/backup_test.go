//go:build long

package operations

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestRestoreEndsOldWatches(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := newQuickCluster(t, []string{testkit.Sluice(t)}, "--backup-dir="+dir, "--backup-interval=200ms")
	check(t, c.Start(t.Context()))
	d := c.Members[0]
	client := connect(t, "", d)
	backup, revision := awaitBackup(t, dir, putRevision(t, client, "kept"))
	want := keysAt(t, client, revision)
	watch := client.Watch(t.Context(), "lost", clientv3.WithRev(revision))
	putRevision(t, client, "lost")
	event := <-watch
	check(t, event.Err())
	d.Kill()

	member := filepath.Join(d.Dir, "member")
	check(t, os.Rename(member, member+".old"))
	restoreCluster(t, sluiceRestore(t), backup, c)
	restored := currentRevision(t, client)
	eventually(t, func(ctx context.Context) error {
		select {
		case r := <-watch:
			if errors.Is(r.Err(), rpctypes.ErrCompacted) && r.CompactRevision == restored {
				return nil
			}
			return fmt.Errorf("the old watch received %+v", r)
		case <-ctx.Done():
			return errors.New("the old watch has not ended")
		}
	})
	if got := keysAt(t, client, 0); got != want {
		t.Errorf("restored %s, want %s", got, want)
	}
	if got := putRevision(t, client, "new"); got != restored+1 || got <= revision+1e9 {
		t.Errorf("the first write has revision %d", got)
	}
}

func TestBackupTakenUnderLoadRestores(t *testing.T) {
	t.Parallel()
	sluice, tools, release, dir := testkit.Sluice(t), need.Oracle(t), need.FirstRelease(t), t.TempDir()
	second, third, latest := need.Releases(t)[1], need.Releases(t)[2], need.LatestRelease(t)
	fourth, fifth, sixth := need.Releases(t)[3], need.Releases(t)[4], need.Releases(t)[5]
	seventh, eighth, ninth := need.Releases(t)[6], need.Releases(t)[7], need.Releases(t)[8]
	source := newQuickCluster(t, []string{sluice, sluice, sluice},
		"--backup-dir="+dir, "--backup-interval=300ms", "--backup-keep=2")
	check(t, source.Start(t.Context()))
	enableAuth(t, source.Members[0])
	root := connect(t, "root", source.Members...)
	lease, err := root.Grant(bounded(t), 3600)
	check(t, err)
	check(t, errOf(root.Put(bounded(t), "leased", "v", clientv3.WithLease(lease.ID))))
	l := startLoad(t, source)
	l.awaitProgress()
	backup, revision := awaitBackup(t, dir, l.revision.Load())
	want := keysAt(t, root, revision)
	l.stop()
	source.Kill()

	token := "--initial-cluster-token=restored"
	for name, c := range map[string]struct {
		tool, programs, flags []string
	}{
		"one member":      {sluiceRestore(t), []string{sluice}, nil},
		"three members":   {sluiceRestore(t), []string{sluice, sluice, sluice}, []string{token}},
		"mixed cluster":   {sluiceRestore(t), []string{tools.Etcd, release, sluice}, []string{token}},
		"second release":  {[]string{second, "restore"}, []string{second}, nil},
		"third release":   {[]string{third, "restore"}, []string{third}, nil},
		"fourth release":  {[]string{fourth, "restore"}, []string{fourth}, nil},
		"fifth release":   {[]string{fifth, "restore"}, []string{fifth}, nil},
		"sixth release":   {[]string{sixth, "restore"}, []string{sixth}, nil},
		"seventh release": {[]string{seventh, "restore"}, []string{seventh}, nil},
		"eighth release":  {[]string{eighth, "restore"}, []string{eighth}, nil},
		"ninth release":   {[]string{ninth, "restore"}, []string{ninth}, nil},
		"rollback":        {[]string{latest, "restore"}, []string{latest}, nil},
		"etcd, no bump":   {sluiceRestore(t), []string{tools.Etcd}, []string{"--bump-revision=0"}},
		"etcdutl":         {[]string{tools.Etcdutl, "snapshot", "restore"}, []string{sluice}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			restored := newQuickCluster(t, c.programs)
			restored.SetEnv([]string{"ETCD_VERIFY=all"})
			restoreCluster(t, c.tool, backup, restored, c.flags...)
			at := revision // the load's leases may expire meanwhile
			if name != "etcdutl" && name != "etcd, no bump" {
				at = compactedAt(t, connect(t, "root", restored.Members[0]))
			}
			for _, d := range restored.Members {
				wantBackupState(t, d, want, at, lease.ID)
			}
		})
	}
}

// compactedAt returns the revision at which a restored cluster has begun.
func compactedAt(t *testing.T, c *clientv3.Client) int64 {
	t.Helper()
	revision := awaitValue(t, "end of the watch", c.Watch(t.Context(), "k", clientv3.WithRev(1))).CompactRevision
	if revision <= 1e9 {
		t.Fatalf("the history is compacted at revision %d", revision)
	}
	return revision
}

func TestRestoreAcceptsSavedSnapshots(t *testing.T) {
	t.Parallel()
	sluice, etcd := testkit.Sluice(t), need.Oracle(t).Etcd
	for _, programs := range [][]string{{etcd, sluice}, {sluice, etcd}} {
		source := newQuickCluster(t, programs[:1])
		check(t, source.Start(t.Context()))
		populate(t, source.Members[0]) // leaves an alarm, a learner and a removed member
		want, backup := keysAt(t, connect(t, "root", source.Members[0]), 0), filepath.Join(t.TempDir(), "saved.db")
		check(t, errOf(testkit.Etcdctl(t.Context(), source.Members[0], "--user=root:"+password,
			"--dial-timeout=1m", "--command-timeout=1m", "snapshot", "save", backup)))
		source.Kill()
		wantDamageRefused(t, backup)

		walDir := "--wal-dir=" + t.TempDir()
		restored := newQuickCluster(t, programs[1:], walDir)
		d := restored.Members[0]
		check(t, os.MkdirAll(filepath.Join(d.Dir, "member", "snap", "lost+found"), 0o700))
		restoreCluster(t, sluiceRestore(t), backup, restored, walDir)
		root := connect(t, "root", d)
		list, err := root.MemberList(bounded(t))
		check(t, err)
		if got := keysAt(t, root, 0); got != want || len(list.Members) != 1 {
			t.Errorf("%s has the members %v and the keys %s, want %s", d.Program, list.Members, got, want)
		}
		putRevision(t, root, "the alarm is gone")
		restored.Kill()
	}
}

func wantDamageRefused(t *testing.T, backup string) {
	t.Helper()
	sound, err := os.ReadFile(backup)
	check(t, err)
	flipped := slices.Clone(sound)
	flipped[len(sound)/2] ^= 1
	d := newCluster(t, testkit.Sluice(t)).Members[0]
	for i, content := range [][]byte{flipped, sound[:len(sound)/2], sound[:len(sound)-1], sound[:len(sound)-32]} {
		path := filepath.Join(t.TempDir(), "damaged.db")
		check(t, os.WriteFile(path, content, 0o600))
		command := restoreCommand(t, sluiceRestore(t), path, d)
		out, _ := command.CombinedOutput()
		_, err := os.Stat(d.Dir)
		refused := command.ProcessState.ExitCode() == 1 && strings.Contains(string(out), path)
		if !refused || !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("damage %d: %v; stat of the data directory: %v\n%s", i, command.ProcessState, err, out)
		}
	}
}

func TestKilledRestoreCanBeRepeated(t *testing.T) {
	t.Parallel()
	sluice, dir := testkit.Sluice(t), t.TempDir()
	source := newQuickCluster(t, []string{sluice}, "--backup-dir="+dir, "--backup-interval=200ms")
	check(t, source.Start(t.Context()))
	client := connect(t, "", source.Members[0])
	backup, _ := awaitBackup(t, dir, putRevision(t, client, "kept"))
	want := keysAt(t, client, 0)
	source.Kill()

	for _, step := range []string{"Copying", "Verifying", "Writing"} {
		walDir := "--wal-dir=" + t.TempDir()
		c := newQuickCluster(t, []string{sluice}, walDir)
		d := c.Members[0]
		command := restoreCommand(t, sluiceRestore(t), backup, d, walDir)
		progress, err := command.StderrPipe()
		check(t, err)
		check(t, command.Start())
		for lines := bufio.NewScanner(progress); lines.Scan() && !strings.HasPrefix(lines.Text(), step); {
			continue
		}
		check(t, command.Process.Kill())
		t.Logf("%s: %v", step, command.Wait())
		if err := d.Start(t.Context()); err != nil { // else the restore finished first
			if !strings.Contains(d.Log(), "run sluice restore again") {
				t.Fatal(err)
			}
			restoreCluster(t, sluiceRestore(t), backup, c, walDir)
		}
		if got := keysAt(t, connect(t, "", d), 0); got != want {
			t.Errorf("killed at %s: restored %s, want %s", step, got, want)
		}
		c.Kill()
	}
}

func TestBackupsArePrunedAndStopWithoutAQuorum(t *testing.T) {
	t.Parallel()
	sluice, dir := testkit.Sluice(t), t.TempDir()
	c := newQuickCluster(t, []string{sluice, sluice},
		"--backup-dir="+dir, "--backup-interval=100ms", "--backup-keep=2", "--scrub-interval=0")
	check(t, c.Start(t.Context()))
	var parts []string
	for _, d := range c.Members {
		id, err := c.ID(bounded(t), d)
		check(t, err)
		part, seen := fmt.Sprintf("-%x-", id), map[string]bool{}
		parts = append(parts, part)
		eventually(t, func(context.Context) error {
			paths := backupsIn(t, dir, part)
			for _, path := range paths {
				seen[path] = true
			}
			if len(seen) < 5 || len(paths) != 2 {
				return fmt.Errorf("%s has %q of %d backups", d.Name, paths, len(seen))
			}
			return nil
		})
	}

	const failures = "sluice_backup_failures_total"
	d := c.Members[0]
	c.Members[1].Kill()
	failed := awaitMetric(t, d, failures, awaitMetric(t, d, failures, 0)+1)
	before := backupsIn(t, dir, "")
	awaitMetric(t, d, failures, failed+1)
	if after := backupsIn(t, dir, ""); !slices.Equal(before, after) || len(backupsIn(t, dir, parts[0])) < 2 {
		t.Errorf("without a quorum, the backups changed from %q to %q", before, after)
	}
	check(t, c.Members[1].Start(t.Context()))
	awaitBackup(t, dir, putRevision(t, connect(t, "", d), "k"))
}

func TestBackupScheduleSurvivesARestart(t *testing.T) {
	t.Parallel()
	const last = "sluice_backup_last_success_timestamp_seconds"
	dir := t.TempDir()
	d := newQuickCluster(t, []string{testkit.Sluice(t)}, "--backup-dir="+dir, "--scrub-interval=0").Members[0]
	check(t, d.Start(t.Context()))
	taken, before := awaitMetric(t, d, last, 1), backupsIn(t, dir, "")
	status, err := connect(t, "", d).Status(bounded(t), d.Client)
	check(t, err)
	d.Kill()
	unfinished := filepath.Join(dir, fmt.Sprintf(".sluice-%x-1.tmp", status.Header.MemberId))
	check(t, os.WriteFile(unfinished, nil, 0o600))

	check(t, d.Start(t.Context()))
	time.Sleep(500 * time.Millisecond) // time for a backup that is not due
	if got := awaitMetric(t, d, last, 1); got != taken {
		t.Errorf("the last backup's time changed from %v to %v", taken, got)
	}
	check(t, d.Stop())
	if after, _ := filepath.Glob(filepath.Join(dir, "*")); len(before) != 1 || !slices.Equal(before, after) {
		t.Errorf("files changed from %q to %q", before, after)
	}
}

func TestPruningSparesTheBackupBeforeACleanScrub(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := newQuickCluster(t, []string{testkit.Sluice(t)},
		"--backup-dir="+dir, "--backup-interval=100ms", "--backup-keep=1", "--scrub-interval=200ms").Members[0]
	check(t, d.Start(t.Context()))
	status, err := connect(t, "", d).Status(bounded(t), d.Client)
	check(t, err)
	marker := filepath.Join(dir, fmt.Sprintf(".sluice-%x.scrubbed", status.Header.MemberId))
	eventually(t, func(context.Context) error { return errOf(os.Stat(marker)) })
	check(t, d.Stop())
	name, err := os.ReadFile(marker)
	check(t, err)
	spared := filepath.Join(dir, strings.TrimSpace(string(name)))

	d.Extra = append(d.Extra, "--scrub-interval=0")
	check(t, d.Start(t.Context()))
	client := connect(t, "", d)
	for range 2 {
		awaitBackup(t, dir, putRevision(t, client, "k"))
	}
	eventually(t, func(context.Context) error {
		if paths := backupsIn(t, dir, ""); len(paths) != 2 || paths[0] != spared {
			return fmt.Errorf("the backups are %q, want %s and the newest", paths, spared)
		}
		return nil
	})
}
