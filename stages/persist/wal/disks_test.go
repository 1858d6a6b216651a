package wal_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
)

// onBothDisks runs test on the real disk and on the fault disk, each with an empty directory.
func onBothDisks(t *testing.T, test func(t *testing.T, disk wal.FS, dir string)) {
	t.Helper()
	for name, disk := range map[string]wal.FS{"real": wal.Disk{}, "fault": fault.New()} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			succeed(t, disk.MkdirAll(dir, 0o700))
			test(t, disk, dir)
		})
	}
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, disk wal.FS, path, text string) {
	t.Helper()
	succeed(t, disk.MkdirAll(filepath.Dir(path), 0o700))
	f, err := disk.Open(path, os.O_WRONLY|os.O_CREATE, 0o600)
	succeed(t, err)
	_, err = f.WriteAt([]byte(text), 0)
	succeed(t, errors.Join(err, f.Close()))
}

// describeTree lists the directories and the contents of the files below dir.
func describeTree(t *testing.T, disk wal.FS, dir string) (lines []string) {
	t.Helper()
	names, err := disk.List(dir)
	succeed(t, err)
	for _, name := range names {
		path := filepath.Join(dir, name)
		if _, err := disk.List(path); err == nil {
			lines = append(lines, fmt.Sprintf("%s/%v", name, describeTree(t, disk, path)))
			continue
		}
		f, err := disk.Open(path, os.O_RDONLY, 0)
		succeed(t, err)
		text, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<20))
		succeed(t, errors.Join(err, f.Close()))
		lines = append(lines, fmt.Sprintf("%s=%q", name, text))
	}
	return lines
}

// cause reduces an error to what callers can test for.
func cause(err error) error {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return errno
	}
	for _, known := range []error{io.EOF, fs.ErrClosed, wal.ErrLocked} {
		if errors.Is(err, known) {
			return known
		}
	}
	return err
}

// diskOperation acts on the paths a and b.
type diskOperation func(disk wal.FS, a, b string) error

// withFile opens a and calls use. A directory counts as an error, because only the real disk can open one.
func withFile(flag int, use func(wal.File) error) diskOperation {
	return func(disk wal.FS, a, _ string) error {
		if _, err := disk.List(a); err == nil && flag == os.O_RDONLY {
			return syscall.EISDIR
		}
		f, err := disk.Open(a, flag, 0o600)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		return use(f)
	}
}

func TestLogLeavesForeignFilesAlone(t *testing.T) {
	onBothDisks(t, func(t *testing.T, disk wal.FS, root string) {
		c := wal.Config{Disk: disk, Dir: filepath.Join(root, "wal"), SegmentBytes: 8192, TrackSyncs: true}
		foreign := []string{
			"wal/lost+found/1", "wal/notes.tmp", "wal/old.broken", "wal/.backup.wal", "wal/x.tmp/1", "wal.tmp/1",
		}
		for _, path := range foreign {
			writeFile(t, disk, filepath.Join(root, path), path)
		}
		w := create(t, c)
		fill(t, w, 4)
		succeed(t, w.Close())
		w, contents, err := wal.Open(c, wal.Snapshot{})
		succeed(t, err)
		defer w.Abandon()
		if len(contents.Entries) != 4 {
			t.Errorf("%d entries, want 4", len(contents.Entries))
		}
		w.Release(4)
		succeed(t, w.Purge(1))
		for _, path := range foreign {
			succeed(t, withFile(os.O_RDWR, wal.File.Sync)(disk, filepath.Join(root, path), ""))
		}
	})
}

func TestCreateExcludesAConcurrentCreate(t *testing.T) {
	onBothDisks(t, func(t *testing.T, disk wal.FS, dir string) {
		path := filepath.Join(dir, "first.tmp")
		writeFile(t, disk, path, "head")
		succeed(t, withFile(os.O_RDWR, func(f wal.File) error {
			succeed(t, f.Lock())
			if _, err := wal.Create(wal.Config{Disk: disk, Dir: dir}, goldenMetadata); !errors.Is(err, wal.ErrLocked) {
				t.Errorf("got %v, want ErrLocked", err)
			}
			return nil
		})(disk, path, ""))
		if got := describeTree(t, disk, dir); !slices.Equal(got, []string{`first.tmp="head"`}) {
			t.Errorf("the other process's file was changed: %v", got)
		}
	})
}

// The directory still has the watermark of a longer log of the same member, whose segments were deleted by hand.
func TestCreateSurvivesACrashAtEveryStepInAUsedDirectory(t *testing.T) {
	for step, finished := 1, false; !finished; step++ {
		disk := fault.New()
		old := create(t, tracked(disk))
		syncUpTo(t, old, 12)
		succeed(t, old.Close())
		segments, err := disk.List(walDir)
		succeed(t, err)
		for _, name := range segments[1:] { // the first is the watermark
			succeed(t, disk.Remove(filepath.Join(walDir, name)))
		}
		succeed(t, disk.SyncDir(walDir))
		left := step
		disk.Before(func(fault.Op) error {
			left--
			if left <= 0 {
				return syscall.EIO
			}
			return nil
		})
		_, err = wal.Create(tracked(disk), goldenMetadata)
		finished = err == nil
		survivors := []*fault.Disk{disk.Kill()}
		for seed := range uint64(8) {
			survivors = append(survivors, disk.Crash(rand.New(rand.NewPCG(seed, 0))))
		}
		for _, after := range survivors {
			if !wal.Exists(after, walDir) {
				if finished {
					t.Fatal("a created log was lost")
				}
				create(t, tracked(after)).Abandon()
			}
			w, _, err := wal.Open(tracked(after), wal.Snapshot{})
			if err != nil {
				t.Fatalf("crash at operation %d: %v", step, err)
			}
			w.Abandon()
		}
	}
}

func TestCrampedLogEndsSegmentsEarlyAndPreallocatesNothing(t *testing.T) {
	onBothDisks(t, func(t *testing.T, disk wal.FS, dir string) {
		c := wal.Config{Disk: disk, Dir: dir, SegmentBytes: 32 * 8192, Room: func() int64 { return 0 }}
		w := create(t, c)
		fill(t, w, 3)
		names, err := disk.List(dir)
		succeed(t, err)
		for _, name := range names {
			succeed(t, withFile(os.O_RDONLY, func(f wal.File) error {
				size, err := f.Size()
				if size > 2*8192 {
					t.Errorf("%s has %d bytes", name, size)
				}
				return err
			})(disk, filepath.Join(dir, name), ""))
		}
	})
}
