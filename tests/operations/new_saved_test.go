//go:build integration || long

package operations

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// saveState writes a key, and waits until the place, a flag that names dir, holds it.
func saveState(t *testing.T, d *process.Daemon, place, dir string) {
	t.Helper()
	if revision := putRevision(t, connect(t, "", d), "kept"); place == "--backup-dir=" {
		awaitBackup(t, dir, revision)
	} else {
		awaitArchiveEnd(t, d, revision, dir)
	}
}

func TestStateNewFoundsNoEmptyClusterBesideASavedState(t *testing.T) {
	t.Parallel()
	for name, place := range map[string]string{"archive": "--archive-url=", "backups": "--backup-dir="} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "new") // a first start needs no directory
			d := testkit.StartMember(t, place+dir, "--backup-interval=200ms")
			saveState(t, d, place, dir)
			restartAdding(t, d)
			loseDisks(t, d)
			wantRefusedStart(t, d, "--initial-cluster-state=auto "+latest+". To start empty, restart m1 with "+none)
			if _, err := os.Stat(filepath.Join(d.Dir, "member")); err == nil {
				t.Fatal("the refused start has left files in the way of a restore")
			}
			giveFlags([]*process.Daemon{d}, none)
			testkit.Start(t, d)
			wantKeyNames(t, "", d)
			awaitFinding(t, "m1 still has "+none, "--data-dir", d.Dir)
		})
	}
}

func TestLateFounderStartsBesideItsClustersSavedState(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	all := testkit.Describe(t, testkit.Spec{Size: 3, Flags: []string{"--archive-url=" + dir}}).Members
	spawnAll(t, all[0])
	testkit.Start(t, all[1])
	saveState(t, all[1], "--archive-url=", dir)
	testkit.Start(t, all[2])
	wantKeyNames(t, "kept", all...)

	// An empty peer that waits for a quorum has the same cluster ID, but is no running cluster.
	loseDisks(t, all...)
	giveFlags(all[:1], none)
	spawnAll(t, all[0])
	eventually(t, func(ctx context.Context) error {
		_, _, err := fetch(ctx, all[0].Peer+"/members", nil)
		return err
	})
	wantRefusedStart(t, all[1], "m2 sees ")
}
