package member

import (
	"errors"
	"os"
	"testing"

	"sluice/stages/persist/wal"
)

// rewriteLog replaces the log by one without marks, as etcd writes it.
func rewriteLog(t *testing.T, cfg Config, edit func(*wal.Contents)) {
	t.Helper()
	contents, err := wal.Read(wal.Disk{}, cfg.walDir(), wal.Snapshot{}, nil)
	if err = errors.Join(err, os.RemoveAll(cfg.walDir())); err != nil {
		t.Fatal(err)
	}
	edit(&contents)
	w, err := wal.Create(wal.Config{Disk: cfg.Disk, Dir: cfg.walDir(), SegmentBytes: cfg.SegmentBytes}, contents.Metadata)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range contents.Entries {
		w.AppendEntry(e)
	}
	if !contents.HardState.IsZero() {
		w.AppendState(contents.HardState)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestTornFoundingWriteIsRepeated(t *testing.T) {
	cfg := testConfig(t, t.TempDir(), Mailboxes{})
	m, err := New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	m.Abandon()
	rewriteLog(t, cfg, func(c *wal.Contents) { c.HardState = wal.HardState{} })
	m = run(t, cfg)
	defer stop(t, m)
	put(t, m, "k", "v")
}
