package member

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"sluice/internal/pacer"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

func TestPhysicalCompactionBecomesUrgentBeforeItsDeadline(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	bubble.Test(t, func(t *testing.T) {
		cfg := testConfig(t, dir, Mailboxes{})
		cfg.CompactionRecordsMax, cfg.CompactionPause = 1, time.Hour // it does not finish
		m := run(t, cfg)
		defer stop(t, m)
		put(t, m, "k", "old")
		request := &wire.Request{Compaction: &wire.CompactionRequest{Revision: put(t, m, "k", "new"), Physical: true}}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := m.Propose(ctx, request, propose.Client); err != nil {
			t.Fatal(err)
		}
		job := m.pacing.Begin(pacer.Compaction, nil)
		defer job.End()
		for second, want := range []bool{true, false} {
			put(t, m, "k", "keeps the log in use")
			if _, paced := job.Permit(nil, 1); paced != want {
				t.Errorf("after %d s, compactions are paced: %t", second, paced)
			}
			wait.Advance(time.Second)
		}
	})
}
