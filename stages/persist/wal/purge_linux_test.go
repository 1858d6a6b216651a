package wal_test

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"sluice/internal/reclaim"
	"sluice/stages/persist/wal"
)

func TestSlowPurgeFreesASegmentInSteps(t *testing.T) {
	const size, want = 4 * reclaim.StepBytes, 3
	reclaim.Statfs = func(_ string, fs *unix.Statfs_t) error {
		fs.Type, fs.Bsize, fs.Bavail = unix.EXT4_SUPER_MAGIC, 1, 1<<40
		return nil
	}
	t.Cleanup(func() { reclaim.Statfs = unix.Statfs })
	root := t.TempDir()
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
