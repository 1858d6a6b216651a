package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

const (
	coldKeys = 3000
	// A leaf holds two keys, and waiting for its one read counts as a fault.
	faultsMax = coldKeys * 2 / 3
)

func coldKey(n int) []byte { return fmt.Appendf(nil, "key-%06d", n) }

func noErrors(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// dropCache takes the unmapped pages of a file out of the page cache.
func dropCache(t *testing.T, path string) {
	t.Helper()
	f, err := os.Open(path)
	noErrors(t, err)
	noErrors(t, f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}

// majorFaults returns how often work waited for the disk in the mapping.
func majorFaults(t *testing.T, work func()) int {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Rusage
	noErrors(t, unix.Getrusage(unix.RUSAGE_THREAD, &before))
	work()
	noErrors(t, unix.Getrusage(unix.RUSAGE_THREAD, &after))
	return int(after.Majflt - before.Majflt)
}

// withChangedColdStore is like withColdStore, and calls change after the keys are written.
func withChangedColdStore(t *testing.T, valueBytes int, change func(*Store), use func(*Store, *View)) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	b, err := backend.Open(backend.Config{Path: path, UnsafeNoFsync: true})
	noErrors(t, err)
	go func() { _ = b.Run(t.Context()) }()
	empty := b.Acquire()
	s, err := Load(empty, b.Writer(), Config{ValueCacheBytes: -1}, newLeases())
	noErrors(t, err)
	for i := range coldKeys {
		key := coldKey(i * 1009 % coldKeys)
		_, err := s.Put(&wire.PutRequest{Key: key, Value: bytes.Repeat(key, valueBytes/len(key))})
		noErrors(t, err)
	}
	change(s)
	empty.Release()
	noErrors(t, b.Seal(t.Context(), backend.Seal{Index: 1, Term: 1}), b.Flush(t.Context()))
	dropCache(t, path)
	r := b.Acquire()
	use(s, s.Publish(r))
	r.Release()
	noErrors(t, b.Close())
}

func TestSparseCompactionDoesNotFaultItsPagesInOneByOne(t *testing.T) {
	const distance = 20
	overwrite := func(s *Store) {
		for i := 0; i < coldKeys; i += distance {
			_, err := s.Put(&wire.PutRequest{Key: coldKey(i * 1009 % coldKeys)})
			noErrors(t, err)
		}
		noErrors(t, s.Compact(s.rev))
	}
	withChangedColdStore(t, 2500, overwrite, func(s *Store, v *View) {
		c, deleted := s.NextCompaction(), 0
		faults := majorFaults(t, func() {
			for !c.done {
				deletes, _ := c.Next(v, 1000)
				deleted += len(deletes)
			}
		})
		if deleted != coldKeys/distance || faults > deleted {
			t.Errorf("%d major faults for %d deletes, want at most one for each of %d", faults, deleted, coldKeys/distance)
		}
	})
}
