package backend

import (
	"errors"
	"hash/crc32"
	"os"
	"testing"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"sluice/stages/apply/backend/internal/boltfile"
)

// After the check, bbolt and the index each walk the file. The page cache is dropped before each of the three.
// The kernel can also reclaim mapped pages at any time. That only adds reads, so the best of a few starts counts.
func TestStartReadsTheFileFromTheDiskOnce(t *testing.T) {
	var passes []float64
	for range 4 {
		passes = append(passes, passesOfAStart(t))
		if passes[len(passes)-1] <= 1.5 {
			return
		}
	}
	t.Errorf("%.1f passes over the file", passes)
}

func passesOfAStart(t *testing.T) float64 {
	t.Helper()
	const records, valueBytes, blockBytes = 3000, 10_000, 512
	path := dbPath(t)
	b := start(t, Config{Path: path})
	for i := range int64(records) {
		b.Writer().Put(Key, revKey(i, 0), make([]byte, valueBytes))
	}
	b.commit(1)
	b.shutInOrder()
	h, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	drop := func() error { return unix.Fadvise(int(h.Fd()), 0, 0, unix.FADV_DONTNEED) }
	var fileBytes int
	walk := func() error {
		return inspect(h, func(tree *boltfile.File) error {
			crc32.ChecksumIEEE(tree.Bytes())
			fileBytes = len(tree.Bytes())
			return nil
		})
	}
	pages := new(preloaded)
	defer pages.release(0)
	var before, after unix.Rusage
	err = errors.Join(unix.Getrusage(unix.RUSAGE_SELF, &before),
		drop(), checkAndLoad(h, pages), drop(), walk(), drop(), walk(),
		unix.Getrusage(unix.RUSAGE_SELF, &after), h.Close())
	if err != nil {
		t.Fatal(err)
	}
	return float64(after.Inblock-before.Inblock) * blockBytes / float64(fileBytes)
}

func TestStartDoesNotReadTheHoleAtTheEndOfTheFile(t *testing.T) {
	path := dbPath(t)
	b := start(t, Config{Path: path})
	b.Writer().Put(Key, revKey(1, 0), []byte("v"))
	b.commit(1)
	b.shutInOrder()
	const size = 16 << 20
	h, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	pages := new(preloaded)
	defer pages.release(0)
	err = errors.Join(os.Truncate(path, size), checkAndLoad(h, pages), h.Close())
	if err != nil {
		t.Fatal(err)
	}
	if n := len(pages.data); n == 0 || n > size/2 {
		t.Errorf("%d bytes were read", n)
	}
}

// The check fails at once, while the file is still being loaded. A mapping that outlived it would hold the lock.
func TestRefusedStartLeavesTheFileUnmappedAndUnlocked(t *testing.T) {
	path := dbPath(t)
	if err := os.WriteFile(path, make([]byte, 16<<20), fileMode); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(Config{Path: path}); !errors.Is(err, ErrDamaged) {
		t.Fatalf("Open returned %v, want damage", err)
	}
	h, err := os.Open(path)
	if err == nil {
		err = errors.Join(unix.Flock(int(h.Fd()), unix.LOCK_EX|unix.LOCK_NB), h.Close())
	}
	if mapped := mappedKiB(t, path); err != nil || mapped > 0 {
		t.Errorf("%d KiB are mapped; lock: %v", mapped, err)
	}
}

func checkAndLoad(h *os.File, pages *preloaded) error {
	_, err := lockAndCheck(h, zap.NewNop(), pages, new(walkOrder))
	return err
}
