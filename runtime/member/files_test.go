package member

import (
	"context"
	"strings"
	"testing"

	"sluice/tests/testkit/longtest"
)

func TestFileCheckIgnoresDefragmentationSegmentCutsAndPurges(t *testing.T) {
	cfg := testConfig(t, t.TempDir(), Mailboxes{})
	cfg.SegmentBytes, cfg.SnapshotCount, cfg.CatchUpEntries = 2048, 3, 1
	m := run(t, cfg)
	defer stop(t, m)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() {
		var err error
		for err == nil && ctx.Err() == nil {
			err = m.boot.CheckFiles(ctx)
		}
		result <- err
	}()
	for range longtest.Pick(10, 40) {
		put(t, m, "k", strings.Repeat("v", 1500))
		if err := m.Defragment(ctx); err != nil {
			t.Fatal(err)
		}
		if err := m.boot.WAL.Purge(1); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	if err := <-result; err != nil {
		t.Fatal(err)
	}
}
