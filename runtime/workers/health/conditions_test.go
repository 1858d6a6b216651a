package health

import (
	"strings"
	"testing"
	"time"

	"sluice/runtime/workers/announce"
)

func TestEveryFaultInTheStatusIsACondition(t *testing.T) {
	now := time.Now()
	l := Local{Started: now.Add(-9 * time.Hour), HasLeader: true, AllScrub: true, Status: announce.Status{
		ScrubInterval: time.Minute, LastCleanPass: now.Add(time.Hour), BackupInterval: time.Hour, LastBackup: now,
		Archive: &announce.Archive{},
	}}
	want := func(want string) {
		t.Helper()
		var kinds []string
		for _, c := range l.Conditions(now) {
			kinds = append(kinds, string(c.Kind))
		}
		if got := strings.Join(kinds, " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	want("")
	l.Status = announce.Status{
		Mismatch: true, CompactedEarly: true, DefragPostponed: true, ScrubInterval: time.Minute, BackupError: "denied",
		Archive: &announce.Archive{Problem: "cannot prune", GapBefore: 9},
	}
	want("mismatch early-compaction defrag backup scrub archive archive")
	l.HasLeader, l.AllScrub = false, false
	want("mismatch early-compaction defrag backup archive")
}
