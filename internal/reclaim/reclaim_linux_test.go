package reclaim

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

const fileBytes = 4 * StepBytes

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sparseFile(t *testing.T, size int64) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	check(t, err)
	t.Cleanup(func() { _ = f.Close() })
	check(t, f.Truncate(size))
	return f
}

func sizeOf(t *testing.T, f *os.File) int64 {
	t.Helper()
	info, err := f.Stat()
	check(t, err)
	return info.Size()
}

func TestRemovedFileShrinksInStepsUntilStopped(t *testing.T) {
	f := sparseFile(t, fileBytes)
	check(t, os.Remove(f.Name()))
	want := []int64{4, 3, 2}
	if !suitable(filepath.Dir(f.Name()), fileBytes) {
		want = nil
	}
	var steps []int64
	Shrink(f, func() bool {
		steps = append(steps, sizeOf(t, f)/StepBytes)
		return len(steps) < 3
	})
	if !slices.Equal(steps, want) || sizeOf(t, f) < 2*StepBytes {
		t.Errorf("sizes at the pauses: %v steps, want %v; %d bytes are left", steps, want, sizeOf(t, f))
	}
}

func TestOnlyLocalDisksWithRoomAreFreedGradually(t *testing.T) {
	if suitable(t.TempDir(), 1<<60) {
		t.Error("a volume waits for more than its free space")
	}
	if suitable("/dev/shm", 0) {
		t.Error("a file system that is not a local disk's is accepted")
	}
}

func TestReaderOfRemovedFileKeepsAllOfIt(t *testing.T) {
	f := sparseFile(t, fileBytes)
	check(t, f.Close())
	reader, err := os.Open(f.Name())
	check(t, err)
	check(t, Remove(t.Context(), f.Name()))
	if size := sizeOf(t, reader); size != fileBytes {
		t.Errorf("the reader has %d of %d bytes", size, fileBytes)
	}
	check(t, reader.Close())
}

func TestRemovingLinkLeavesItsTargetWhole(t *testing.T) {
	for kind, link := range map[string]func(target, name string) error{"hard": os.Link, "symbolic": os.Symlink} {
		f := sparseFile(t, fileBytes)
		name := f.Name() + ".link"
		check(t, errors.Join(f.Close(), link(f.Name(), name), Remove(t.Context(), name)))
		if info, err := os.Stat(f.Name()); err != nil || info.Size() != fileBytes {
			t.Errorf("target of a %s link: %v, %v", kind, info, err)
		}
		if err := Remove(t.Context(), name); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("second removal of a %s link: %v", kind, err)
		}
	}
}
