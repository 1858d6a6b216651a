package restore

import (
	"strings"
	"testing"
	"time"

	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/restore"
)

func TestOnlyAStateThatWasNotChosenByRevisionHasATime(t *testing.T) {
	archived := replay.Result{History: "h"}
	archived.Time = time.Unix(1e9, 0)
	for revision, want := range map[int64]string{0: archived.Stamp(), 4: "revision 4"} {
		cfg := restore.Config{Target: replay.Target{Revision: revision}}
		got := summary(cfg, restore.Result{BackupRevision: 4, Archived: archived})
		if !strings.Contains(got, "history h at "+want+".") {
			t.Errorf("with --to-revision=%d: %s", revision, got)
		}
	}
}
