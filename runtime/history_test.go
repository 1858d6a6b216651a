package runtime

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
	"sluice/stages/wire"
	"sluice/tests/testkit/slow"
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

// etcd can apply entries that are not in its log yet. The log then ends early or still holds the entries that they
// replace. The catch-up must also survive a power loss at any of its own disk operations.
func TestLogCatchesUpWithADatabaseThatEtcdLeftAhead(t *testing.T) {
	slow.Test(t)
	for _, stale := range []uint64{0, 20} {
		t.Run(fmt.Sprint(stale, " stale entries"), func(t *testing.T) {
			cfg := testConfig(t, t.TempDir(), Mailboxes{})
			cfg.SegmentBytes = 16 << 10
			stop(t, run(t, cfg))
			m := run(t, cfg) // in term 3
			put(t, m, "k", "v")
			stop(t, m)
			index, term := m.backend.Durable()
			base := fault.New()
			cfg.Disk = base
			if err := base.MkdirAll(cfg.snapDir(), 0); err != nil {
				t.Fatal(err)
			}
			rewriteLog(t, cfg, func(c *wal.Contents) {
				c.Entries, c.HardState = c.Entries[:2], wal.HardState{Term: 2, Commit: 2}
				for i := range stale {
					c.Entries = append(c.Entries, wire.NewEntry(raftpb.EntryNormal, 2, 3+i, nil))
				}
			})
			for operations := range uint64(40) {
				disk, left := base.Kill(), int(operations)
				disk.Before(func(fault.Op) error {
					left--
					if left < 0 {
						return errors.New("power loss")
					}
					return nil
				})
				cfg.Disk = disk
				if m, err := New(t.Context(), cfg); err == nil {
					m.Abandon()
				}
				cfg.Disk = disk.Crash(rand.New(rand.NewPCG(operations, 0)))
				m, err := New(t.Context(), cfg)
				if err != nil {
					t.Fatalf("after %d operations: %v", operations, err)
				}
				m.Abandon()
				if b := m.boot; b.Index != index || b.Term != term || len(b.Entries) != 0 {
					t.Fatalf("after %d operations: the log begins at %d in term %d with %d entries, want %d, %d, 0",
						operations, b.Index, b.Term, len(b.Entries), index, term)
				}
			}
		})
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
