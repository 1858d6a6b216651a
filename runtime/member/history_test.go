//go:build integration || long

package member

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
	"sluice/stages/wire"
)

// etcd can apply entries that are not in its log yet. The log then ends early or still holds the entries that they
// replace. The catch-up must also survive a power loss at any of its own disk operations.
func TestLogCatchesUpWithADatabaseThatEtcdLeftAhead(t *testing.T) {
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
