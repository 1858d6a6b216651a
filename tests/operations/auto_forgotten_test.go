//go:build integration || long

package operations

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

const usedAgain = "instead of using its --initial-restore again"

// awaitMarks returns the marks of a used --initial-restore in dir, once there is one.
func awaitMarks(t *testing.T, dir string) (marks []string) {
	t.Helper()
	wait.For(t, "the mark of the setting", func() bool {
		marks, _ = filepath.Glob(filepath.Join(dir, "initial-restore-*[^p]")) // not a temporary file
		return len(marks) > 0
	})
	return marks
}

// saveKey writes a key, and waits until the state in dir has it.
func saveKey(t *testing.T, d *process.Daemon, place, dir, key string) {
	t.Helper()
	if revision := putRevision(t, connect(t, "", d), key); place == "--backup-dir=" {
		awaitBackup(t, dir, revision)
	} else {
		awaitArchiveEnd(t, d, revision, dir)
	}
}

// awaitSecondThoughts waits until an empty member names both choices. It must not serve meanwhile.
func awaitSecondThoughts(t *testing.T, d *process.Daemon) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		_, page, err := fetch(ctx, d.Client+"/readyz?verbose", nil)
		if strings.HasSuffix(page, "\nok\n") {
			t.Fatalf("%s serves beside a newer saved state", d.Name)
		}
		if !strings.Contains(page, usedAgain) || !strings.Contains(page, latest) || !strings.Contains(page, "delete /") {
			return fmt.Errorf("/readyz of %s lacks the choices: %q, %v", d.Name, page, err)
		}
		return nil
	})
}

func TestForgottenInitialRestorePassesOverNoNewerState(t *testing.T) {
	t.Parallel()
	old, dir := testkit.StartMember(t), t.TempDir()
	putRevision(t, connect(t, "", old), "k-old")
	check(t, old.Stop())
	file := filepath.Join(dir, "a.db")
	check(t, os.Rename(databaseOf(old), file))
	for name, row := range map[string]struct {
		place, keys string
		setting     []string
	}{
		"a file and an archive": {"--archive-url=", "k-old",
			[]string{"--initial-restore=" + file, "--initial-restore-flags=--skip-hash-check"}},
		"none and backups": {"--backup-dir=", "", []string{none}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "saved")
			all := autoMembers(t, 1, append(row.setting, row.place+dir, "--backup-interval=200ms")...)
			d := all[0]
			testkit.Start(t, d)
			for round := range 2 { // a consent lasts for one loss
				saveKey(t, d, row.place, dir, "k-new")
				if round > 0 {
					awaitMarks(t, dir)
				}
				loseDisks(t, d)
				spawnAll(t, d)
				awaitSecondThoughts(t, d)
				check(t, os.Remove(awaitMarks(t, dir)[0]))
				awaitVoters(t, "", d)
				wantKeyNames(t, row.keys, d)
			}
		})
	}
}

func TestForgottenNoneBootstrapsNoEmptyClusterUnderNew(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := testkit.StartMember(t, none, "--backup-dir="+dir, "--backup-interval=200ms")
	saveKey(t, d, "--backup-dir=", dir, "k-new")
	emptyDisks(t, d)
	wantFailedStart(t, d, usedAgain)
	check(t, os.Remove(awaitMarks(t, dir)[0]))
	testkit.Start(t, d)
}
