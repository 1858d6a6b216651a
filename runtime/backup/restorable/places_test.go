package restorable

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"sluice/runtime/backup/archive/saved"
)

func TestOnlyTheSameMembersHigherRevisionExcusesADateInTheFuture(t *testing.T) {
	for name, row := range map[string]struct {
		member  int
		ahead   time.Duration
		inDoubt bool
	}{
		"its clock was ahead": {1, time.Hour, false},
		"another member":      {2, time.Hour, true},
		"it was rolled back":  {1, -time.Minute, true},
	} {
		dir := t.TempDir()
		save := func(member int, ahead time.Duration, revision int) {
			taken := time.Now().Add(ahead).UTC().Format("20060102T150405.000Z")
			path := filepath.Join(dir, fmt.Sprintf("sluice-%s-%x-rev%d.db", taken, member, revision))
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		save(1, -time.Hour, 387)
		save(row.member, row.ahead, 58)
		states, err := Places{BackupDir: dir}.Backups()
		latest, doubt := saved.Latest(states)
		if err != nil || latest.Revision != 387 || (doubt != nil) != row.inDoubt {
			t.Errorf("%s: got %v, with the doubt %v: %v", name, latest, doubt, err)
		}
	}
}
