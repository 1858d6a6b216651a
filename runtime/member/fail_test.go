//go:build integration || long

package member

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/stages/persist"
	"sluice/stages/wire"
)

// failOn fails the nth operation on a path with part in it, and every one after it.
func failOn(op, part string, n int64, err error) func(string, string) error {
	var seen atomic.Int64
	return func(o, path string) error {
		if o == op && strings.Contains(path, part) && seen.Add(1) >= n {
			return err
		}
		return nil
	}
}

// A disk that fails ends the member with the stage's name and the operation, is not tried again, and has not
// taken away what was acknowledged.
func TestDiskFails(t *testing.T) {
	everySize(t, func(t *testing.T, cfg Config, disk *faultyDisk) {
		cfg.SegmentBytes = 64 << 10
		for name, c := range map[string]struct {
			hook func(op, path string) error
			err  error
			text string
		}{
			"sync":              {failOn("sync", "/wal/", 1, syscall.EIO), syscall.EIO, "sync segment"},
			"later sync":        {failOn("sync", "/wal/", 20, syscall.EIO), syscall.EIO, "sync segment"},
			"write":             {failOn("write", "/wal/", 1, syscall.ENOSPC), syscall.ENOSPC, "append to segment"},
			"torn write":        {failOn("write", "/wal/", 3, torn{syscall.ENOSPC}), syscall.ENOSPC, "append to segment"},
			"name of a segment": {failOn("rename", ".tmp", 1, syscall.EIO), syscall.EIO, "rename segment"},
			"next segment":      {failOn("open", ".tmp", 1, syscall.ENOSPC), syscall.ENOSPC, "cut segment"},
			"snapshot file":     {failOn("sync", ".snap", 1, syscall.EIO), syscall.EIO, "snap"},
		} {
			t.Run(name, func(t *testing.T) {
				cfg := cfg
				cfg.DataDir = filepath.Join(t.TempDir(), "data")
				failure := failing(t, cfg, disk, func(*Member) { disk.hook(c.hook) })
				if failure.Stage != "persist" && failure.Stage != "persist-prepare" || failure.Stack != nil {
					t.Errorf("stage %s failed", failure.Stage)
				}
				if !errors.Is(failure, c.err) || !strings.Contains(failure.Error(), c.text) {
					t.Errorf("failure %q, want %q", failure, c.text)
				}
				if strings.Contains(failure.Error(), "\n") {
					t.Errorf("more than a line: %q", failure)
				}
			})
		}
	})
}

// A broken invariant in any stage stops the member: its name, the numbers and the stack are in the error,
// every goroutine ends, and the next life has what was acknowledged.
func TestStagePanics(t *testing.T) {
	for stage, breakIt := range map[string]func(m *Member) error{
		"watch": func(m *Member) error { return m.watch.Events(context.Background(), wire.EventBatch{Revision: -1}) },
		"expire": func(m *Member) error {
			return m.expireIn.Sender(mailbox.Wait).Send(context.Background(), nil)
		},
		"apply": func(m *Member) error {
			g := m.log.Core().(*gate)
			g.shut(func() {
				g.pass.Store(nil)
				panic("a log that panics")
			})
			return nil
		},
		"persist": func(m *Member) error {
			ahead := &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(1 << 40))}}
			box := m.persistIn.Mailbox // whose places all belong to replicate
			box.SetCapacity(box.Stats().Capacity + 1)
			box.ObserveBlocking(func(context.Context) {}) // this send is not part of the wiring
			return box.Sender(mailbox.Wait).Send(context.Background(), persist.Checkpoint{Snapshot: ahead})
		},
		"replicate": func(m *Member) error { return m.replicate.Propose(context.Background(), nil) },
		"disk": func(m *Member) error {
			m.cfg.Disk.(*faultyDisk).hook(func(op, _ string) error {
				if op == "sync" {
					panic("a disk that panics")
				}
				return nil
			})
			return nil
		},
		"any": func(m *Member) error {
			m.loops.Run("any", func(context.Context) error { panic(errors.New("any value")) })
			return nil
		},
	} {
		t.Run(stage, func(t *testing.T) {
			everySize(t, func(t *testing.T, cfg Config, disk *faultyDisk) {
				cfg.Logger, cfg.WarningDuration = zap.New(&gate{LevelEnabler: zap.WarnLevel}), -1
				failure := failing(t, cfg, disk, func(m *Member) {
					if err := breakIt(m); err != nil {
						t.Error(err)
					}
				})
				want := []string{stage}
				if stage == "disk" {
					want = []string{"persist", "persist-prepare"}
				}
				if !slices.Contains(want, failure.Stage) {
					t.Errorf("stage %s failed, want %s", failure.Stage, want)
				}
				if !strings.Contains(string(failure.Stack), ".go:") {
					t.Errorf("no stack: %q", failure.Stack)
				}
				if head := fmt.Sprintf("stage %s: panic: ", failure.Stage); !strings.HasPrefix(failure.Error(), head) {
					t.Errorf("error %.100q", failure.Error())
				}
			})
		})
	}
}
