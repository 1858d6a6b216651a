//go:build integration || long

package backend

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// busy writes while something runs, and checks afterwards what must be there.
type busy struct {
	*running
	index   uint64
	rev     int64
	written map[int64]bool // revisions above the first ones that must be there
	view    *Snapshot
	readers sync.WaitGroup
	stop    chan struct{}
}

// step writes a revision, a change in a part that may be copied already and one in a part that may not, and
// now and then deletes, seals, publishes and starts a reader.
func (b *busy) step() {
	b.rev++
	value := binary.BigEndian.AppendUint64(nil, uint64(b.rev))
	w := b.Writer()
	w.Put(Key, revKey(b.rev, 0), value)
	b.written[b.rev] = true
	w.Put(Lease, []byte{byte(b.rev%50 + 1)}, value)
	w.Put(AuthRoles, []byte{byte(b.rev%50 + 1)}, value)
	if b.rev%7 == 0 {
		w.Delete(Key, revKey(b.rev-5, 0))
		delete(b.written, b.rev-5)
	}
	if !b.SealWanted() && b.rev%500 != 0 {
		return
	}
	b.index++
	b.seal(b.index)
	fresh := b.Acquire()
	b.view.Release()
	b.view = fresh
	if b.rev%2000 == 0 {
		b.view.Retain()
		b.readers.Add(1)
		go b.read(b.view)
	}
}

// read scans s in order until the end or stop.
func (b *busy) read(s *Snapshot) {
	defer b.readers.Done()
	defer s.Release()
	var last []byte
	s.Scan(Key, nil, nil, func(k, _ []byte) bool {
		if bytes.Compare(k, last) <= 0 {
			b.t.Errorf("key %x after %x", k, last)
		}
		last = bytes.Clone(k)
		select {
		case <-b.stop:
			return false
		default:
			return true
		}
	})
}

func (b *busy) check(first int) {
	b.t.Helper()
	now := b.Acquire()
	defer now.Release()
	if n := count(now, Key); n != first+len(b.written) {
		b.t.Errorf("%d keys, want %d", n, first+len(b.written))
	}
	for rev := range b.written {
		if v := now.Get(Key, revKey(rev, 0)); len(v) != 8 || int64(binary.BigEndian.Uint64(v)) != rev {
			b.t.Fatalf("revision %d reads %x", rev, v)
		}
	}
	for _, bucket := range []Bucket{Lease, AuthRoles} {
		for i := b.rev - 40; i <= b.rev; i++ {
			if v := now.Get(bucket, []byte{byte(i%50 + 1)}); int64(binary.BigEndian.Uint64(v)) != i {
				b.t.Fatalf("%s %d reads %x", bucket, i, v)
			}
		}
	}
}

// fragmented makes a database of 60 000 revisions, several rounds of a copy, with three of four deleted.
func fragmented(t *testing.T, cfg Config) (b *busy, left int) {
	const first = 60000
	b = &busy{running: start(t, cfg), index: 2, rev: first, written: map[int64]bool{}, stop: make(chan struct{})}
	value := make([]byte, 300)
	for i := int64(1); i <= first; i++ {
		b.Writer().Put(Key, revKey(i, 0), value)
	}
	b.commit(1)
	for i := int64(1); i <= first; i += 4 {
		for j := range int64(3) {
			b.Writer().Delete(Key, revKey(i+j, 0))
		}
	}
	b.commit(2)
	return b, first / 4
}

// Defragmentation under writes and reads: nothing is lost, old views go on reading the old file until they
// are released, and the file shrinks.
func TestDefragmentUnderWritesAndReads(t *testing.T) {
	path := dbPath(t)
	core, logs := observer.New(zap.InfoLevel)
	b, left := fragmented(t, Config{Path: path, Capacity: 1, Logger: zap.New(core)})
	total, _ := b.Size()
	old, oldFile := b.Acquire(), inode(t, path)
	b.view = b.Acquire()
	done := make(chan error, 1)
	go func() { done <- b.Defragment(context.Background()) }()
	for moved := false; !moved; {
		b.step()
		select {
		case err := <-done:
			if moved = true; err != nil {
				t.Fatal(err)
			}
		default:
		}
	}
	close(b.stop)
	b.readers.Wait()
	b.index++
	b.commit(b.index)
	b.view.Release()

	if n := count(old, Key); n != left {
		t.Errorf("the old view shows %d keys, want %d", n, left)
	}
	old.Release()
	if inode(t, path) == oldFile || !locked(t, path) {
		t.Error("the new file is not in place and locked")
	}
	b.check(left)
	if after, _ := b.Size(); after > total/2 {
		t.Errorf("size %d after %d", after, total)
	}
	if n := b.ReadTransactions(); n != 1 {
		t.Errorf("%d read transactions on the new file", n)
	}
	for _, m := range []string{"defragmenting", "finished defragmenting directory"} {
		if logs.FilterMessage(m).Len() != 1 {
			t.Errorf("%d logs of %q", logs.FilterMessage(m).Len(), m)
		}
	}
	sameAfterRestart(t, b.running, b.index)
	if files, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "db*")); len(files) != 1 {
		t.Errorf("files %q", files)
	}
}

// sameAfterRestart closes r and opens its file again: the same hash, at index.
func sameAfterRestart(t *testing.T, r *running, index uint64) {
	t.Helper()
	hash := hashOf(t, r)
	r.shutInOrder()
	checkPages(t, r.cfg.Path)
	again := start(t, Config{Path: r.cfg.Path})
	if got, _ := again.ConsistentIndex(); got != index {
		t.Errorf("consistent index %d, want %d", got, index)
	}
	if got := hashOf(t, again); got != hash {
		t.Errorf("hash %x after the restart, was %x", got, hash)
	}
	again.shutInOrder()
}

func inode(t *testing.T, path string) string {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(info.Sys().(*syscall.Stat_t).Ino)
}
