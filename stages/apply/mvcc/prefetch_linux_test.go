package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/backend"
	"sluice/stages/wire"
	"sluice/tests/testkit/slow"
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

// withColdStore calls use with a view of scattered keys whose values are only on the disk.
func withColdStore(t *testing.T, valueBytes int, use func(*View)) {
	t.Helper()
	withChangedColdStore(t, valueBytes, func(*Store) {}, func(_ *Store, v *View) { use(v) })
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

func TestUncachedValuesAreNotFaultedInPageByPage(t *testing.T) {
	slow.Test(t)
	all := wire.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	for name, c := range map[string]struct {
		valueBytes int
		read       func(v *View, out Sink) error
	}{
		"list": {2500, func(v *View, out Sink) error { return v.Range(&all, out) }},
		"stream": {2500, func(v *View, out Sink) (err error) {
			for last, cursor := false, new(Cursor); !last && err == nil; {
				last, err = v.RangeChunk(&all, 0, cursor, 700, math.MaxInt64, out)
			}
			return err
		}},
		"gets": {10_000, func(v *View, out Sink) (err error) {
			for n := 0; n < coldKeys && err == nil; n++ {
				_, err = v.RangeOne(&wire.RangeRequest{Key: coldKey(n)}, math.MaxInt64, out)
			}
			return err
		}},
	} {
		var out buffer
		withColdStore(t, c.valueBytes, func(v *View) {
			if faults := majorFaults(t, func() { noErrors(t, c.read(v, &out)) }); faults > faultsMax {
				t.Errorf("%s: %d major faults for %d keys", name, faults, coldKeys)
			}
		})
		var got pb.RangeResponse
		if err := proto.Unmarshal(out, &got); err != nil || len(got.Kvs) != coldKeys {
			t.Fatalf("%s: %d keys, error %v", name, len(got.Kvs), err)
		}
		for n, kv := range got.Kvs {
			if !bytes.Equal(kv.Key, coldKey(n)) || !bytes.Equal(kv.Value, bytes.Repeat(kv.Key, c.valueBytes/len(kv.Key))) {
				t.Fatalf("%s: row %d has key %q or a wrong value", name, n, kv.Key)
			}
		}
	}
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
