package wal_test

import (
	"os"
	"path/filepath"
	"testing"

	"sluice/internal/reclaim"
	"sluice/stages/persist/wal"
)

func TestSlowPurgeFreesASegmentInSteps(t *testing.T) {
	const size = 4 * reclaim.StepBytes
	root := t.TempDir()
	plain, err := os.Create(filepath.Join(root, "plain"))
	succeed(t, err)
	succeed(t, plain.Truncate(size))
	succeed(t, os.Remove(plain.Name()))
	want := 0 // it depends on the volume
	reclaim.Shrink(plain, func() bool { want++; return true })
	succeed(t, plain.Close())

	w := create(t, wal.Config{Disk: wal.Disk{}, Dir: filepath.Join(root, "wal"), SegmentBytes: 8192})
	defer w.Abandon()
	fill(t, w, 4)
	w.Release(4)
	segments, err := filepath.Glob(filepath.Join(root, "wal", "*.wal"))
	succeed(t, err)
	succeed(t, os.Truncate(segments[0], size))
	pauses := 0
	succeed(t, w.PurgeSlowly(uint(len(segments)-1), func(int) bool { pauses++; return true }))
	if _, err := os.Stat(segments[0]); err == nil || pauses != want {
		t.Errorf("%d pauses, want %d; the segment's state: %v", pauses, want, err)
	}
}
