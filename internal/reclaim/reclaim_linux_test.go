package reclaim

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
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

// pretendVolume makes every volume look like one of that kind, with that much free space.
func pretendVolume(t *testing.T, kind uint32, freeBytes uint64) {
	Statfs = func(_ string, fs *unix.Statfs_t) error {
		fs.Type, fs.Bsize, fs.Bavail = int64(kind), 1, freeBytes
		return nil
	}
	t.Cleanup(func() { Statfs = unix.Statfs })
}

// shrinks removes f, and reports whether Shrink then truncates it.
func shrinks(t *testing.T, f *os.File) bool {
	t.Helper()
	check(t, os.Remove(f.Name()))
	Shrink(f, func() int64 { return StepBytes })
	return sizeOf(t, f) < fileBytes
}

func TestRemovedFileShrinksInStepsUntilStopped(t *testing.T) {
	pretendVolume(t, unix.EXT4_SUPER_MAGIC, 1<<40)
	f := sparseFile(t, fileBytes)
	check(t, os.Remove(f.Name()))
	var steps []int64
	Shrink(f, func() int64 {
		steps = append(steps, sizeOf(t, f)/StepBytes)
		if len(steps) == 3 {
			return 0
		}
		return StepBytes
	})
	if want := []int64{4, 3, 2}; !slices.Equal(steps, want) || sizeOf(t, f) != 2*StepBytes {
		t.Errorf("sizes at the pauses: %v steps, want %v; %d bytes are left", steps, want, sizeOf(t, f))
	}
}

func TestOnlyLocalDisksWithRoomAreFreedGradually(t *testing.T) {
	const enough = fileBytes + roomBytesMin
	for name, volume := range map[string]struct {
		kind      uint32
		freeBytes uint64
		want      bool
	}{
		"ext4":        {unix.EXT4_SUPER_MAGIC, enough, true},
		"XFS":         {unix.XFS_SUPER_MAGIC, enough, true},
		"Btrfs":       {unix.BTRFS_SUPER_MAGIC, enough, true},
		"nearly full": {unix.EXT4_SUPER_MAGIC, enough - 1, false},
		"NFS":         {unix.NFS_SUPER_MAGIC, enough, false},
		"tmpfs":       {unix.TMPFS_MAGIC, enough, false},
	} {
		pretendVolume(t, volume.kind, volume.freeBytes)
		if got := shrinks(t, sparseFile(t, fileBytes)); got != volume.want {
			t.Errorf("%s: truncated is %t", name, got)
		}
	}
}

func TestReaderOfRemovedFileKeepsAllOfIt(t *testing.T) {
	pretendVolume(t, unix.EXT4_SUPER_MAGIC, 1<<40)
	f := sparseFile(t, fileBytes)
	reader, err := os.Open(f.Name())
	check(t, err)
	if shrinks(t, f) {
		t.Errorf("the reader has %d of %d bytes", sizeOf(t, reader), fileBytes)
	}
	check(t, reader.Close())
}

func TestFileWithAnotherNameStaysWhole(t *testing.T) {
	pretendVolume(t, unix.EXT4_SUPER_MAGIC, 1<<40)
	f := sparseFile(t, fileBytes)
	check(t, os.Link(f.Name(), f.Name()+".link"))
	if shrinks(t, f) {
		t.Errorf("the link has %d of %d bytes", sizeOf(t, f), fileBytes)
	}
}
