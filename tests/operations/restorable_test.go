//go:build integration || long

package operations

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

const (
	unrestorable = "A total loss would not bring this cluster back"
	otherState   = unrestorable + ": another cluster, or a start without this one's data, has saved revision"
)

// startLatest starts a cluster that returns from its archive, and waits until that has the key "k0".
func startLatest(t *testing.T, size int, flags ...string) (all []*process.Daemon, archive string) {
	t.Helper()
	archive = t.TempDir()
	all = autoMembers(t, size, append(flags, latest, "--archive-url="+archive)...)
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
	putArchived(t, all[0], archive, "k0")
	return all, archive
}

func putArchived(t *testing.T, d *process.Daemon, archive, key string) (revision int64) {
	t.Helper()
	revision = putRevision(t, connect(t, "", d), key)
	awaitArchiveEnd(t, d, revision, archive)
	return revision
}

func loseAndReturn(t *testing.T, all []*process.Daemon) {
	t.Helper()
	loseDisks(t, all...)
	spawnAll(t, all...)
	awaitVoters(t, "", all...)
}

// timelinesIn returns the directories of an archive's timelines.
func timelinesIn(t *testing.T, archive string) []string {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join(archive, "v1-*"))
	check(t, err)
	return dirs
}

func TestReturningVolumesReportTheStateThatWasSavedWithoutThem(t *testing.T) {
	t.Parallel()
	for _, place := range []string{"--archive-url=", "--backup-dir="} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			all := autoMembers(t, 1, latest, place+dir)
			d := all[0]
			save := func(key string) { putArchived(t, d, dir, key) }
			if place == "--backup-dir=" {
				giveFlags(all, "--backup-interval=200ms")
				save = func(key string) { awaitBackup(t, dir, putRevision(t, connect(t, "", d), key)) }
			}
			testkit.Start(t, d)
			save("k0")
			check(t, d.Stop())
			before, volume := entriesOf(t, dir), d.Dir
			d.Dir += "-mount-point"
			testkit.Start(t, d)
			save("k1")
			check(t, d.Stop())
			meanwhile := slices.DeleteFunc(entriesOf(t, dir), func(name string) bool { return slices.Contains(before, name) })

			d.Dir = volume
			testkit.Start(t, d)
			awaitFinding(t, otherState, "--data-dir", d.Dir)
			for _, name := range meanwhile {
				check(t, os.Rename(name, filepath.Join(t.TempDir(), "moved")))
			}
			awaitNotice(t, d, "founded an empty cluster")
		})
	}
}

func entriesOf(t *testing.T, dir string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "[^.]*"))
	check(t, err)
	return paths
}

func TestIdleClusterReportsASecondWriterAndNeverRestoresIt(t *testing.T) {
	t.Parallel()
	all, archive := startLatest(t, 1)
	staging := autoMembers(t, 1, "--initial-restore="+archive, "--archive-url="+archive)[0]
	testkit.Start(t, staging)
	putArchived(t, staging, archive, "k-staging")
	staging.Kill()
	awaitFinding(t, otherState, "--data-dir", all[0].Dir)

	eventually(t, func(ctx context.Context) error { // until the idle record shows that it has outlived the copy
		out, _ := exec.CommandContext(ctx, staging.Program, "history", "k0", "--from", archive).CombinedOutput()
		if !strings.Contains(string(out), "none is certainly the newest") {
			return fmt.Errorf("the commands choose the copy: %s", out)
		}
		return nil
	})
	loseDisks(t, all...)
	spawnAll(t, all...)
	awaitReadyz(t, all[0], "either of two states")
}
