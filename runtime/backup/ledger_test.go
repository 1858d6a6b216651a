package backup

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sluice/internal/datadir"
)

// restarted returns a new Worker for the same member ID as w, on the data directory dataDir.
func restarted(t *testing.T, w *Worker, dataDir string) *Worker {
	cfg := w.cfg
	cfg.Ledger = filepath.Join(dataDir, datadir.Backups)
	w = New(w.env, cfg)
	check(t, w.resume())
	return w
}

func TestOnlyADataDirectorysOwnBackupsArePruned(t *testing.T) {
	dir, firstData := t.TempDir(), t.TempDir()
	first := restarted(t, start(t, dir), firstData)
	released := newFile(time.Now().Add(-time.Hour), first.env.ID, 1).name() // no ledger lists it
	check(t, os.WriteFile(filepath.Join(dir, released), nil, 0o600))
	stepWhenDue(t, first)
	vouched := first.dir.own.Backups[0]
	check(t, first.dir.writeVouched(vouched))

	second := restarted(t, first, t.TempDir())
	for range 3 {
		stepWhenDue(t, second)
	}
	check(t, second.dir.writeVouched(second.core.vouched))
	for range 3 {
		first = restarted(t, first, firstData)
		stepWhenDue(t, first)
	}
	names, err := filepath.Glob(filepath.Join(dir, "*.db"))
	check(t, err)
	for _, name := range []string{released, vouched, slices.Max(second.dir.own.Backups)} {
		if !slices.Contains(names, filepath.Join(dir, name)) {
			t.Errorf("%s was deleted", name)
		}
	}
	if len(names) != 4 {
		t.Errorf("the backups are %q", names)
	}
}

func TestAnotherMembersUnfinishedBackupStays(t *testing.T) {
	d := directory{path: t.TempDir(), member: 1}
	check(t, d.publish(func(*os.File) (string, error) { return "finished", d.removeTemporary() }))
}
