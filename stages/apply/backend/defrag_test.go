package backend

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice/tests/testkit/need"
)

func count(s *Snapshot, b Bucket) (n int) {
	s.Scan(b, nil, nil, func(_, _ []byte) bool {
		n++
		return true
	})
	return n
}

// The last view on the old file closes it, and with it gives up its lock.
func TestLastViewClosesOldFile(t *testing.T) {
	path := written(t)
	r := start(t, Config{Path: path})
	link := filepath.Join(t.TempDir(), "old") // keeps a name for the old file
	if err := os.Link(path, link); err != nil {
		need.SkipMissing(t, err)
	}
	view := r.Acquire()
	stream := openStream(t, r, 100)
	end := r.serve(100)
	defragNow(t, r)
	end()
	view.Release()
	if !locked(t, link) {
		t.Fatal("the old file was closed under a stream")
	}
	var copied bytes.Buffer
	if n, err := stream.WriteTo(&copied); err != nil || n != stream.Size {
		t.Fatalf("%d bytes of %d: %v", n, stream.Size, err)
	}
	stream.Close()
	awaitUnlocked(t, link)
	r.shutInOrder()
}

// One at a time: the others wait their turn. A caller that stops waiting does not stop the work.
func TestDefragmentsQueue(t *testing.T) {
	path := written(t)
	r := start(t, Config{Path: path})
	defer r.serve(100)()
	var group sync.WaitGroup
	for range 5 {
		group.Add(1)
		go func() {
			defer group.Done()
			if err := r.Defragment(context.Background()); err != nil {
				t.Error(err)
			}
		}()
	}
	group.Wait()
	contentOf(t, r, 100)
}

// contentOf verifies that the backend shows what entries up to index wrote.
func contentOf(t *testing.T, r *running, index uint64) {
	t.Helper()
	p := &pinned{ready: make(chan struct{})}
	if err := r.send.Send(context.Background(), pin{p}); err != nil {
		t.Fatal(err)
	}
	<-p.ready
	defer p.base.release()
	last := p.base.wait().buckets[Lease].Get([]byte("last"))
	if len(last) != 8 || binary.BigEndian.Uint64(last) != index {
		t.Errorf("content of entry %x, want %d", last, index)
	}
}

// While the journal is full, apply is held back: it cannot outrun the copy for ever.
func TestFullJournalHoldsSealsBack(t *testing.T) { fillJournal(t, 0, 64<<20) }

func TestJournalShrinksWithTheBuffers(t *testing.T) { fillJournal(t, 3<<20, 6<<20) }

// fillJournal checks that a backend with such buffers holds apply back once its journal has journalBytes.
func fillJournal(t *testing.T, bufferBytes, journalBytes int64) {
	r := start(t, Config{Path: written(t), BufferBytesMax: bufferBytes})
	reply := make(chan roundReply, 1)
	ask := func(first bool) roundReply {
		t.Helper()
		if err := r.send.Send(context.Background(), round{first, reply}); err != nil {
			t.Fatal(err)
		}
		got := <-reply
		if got.err != nil {
			t.Fatal(got.err)
		}
		return got
	}
	ask(true).base.release()
	value := make([]byte, journalBytes/4)
	index := uint64(100)
	for len(r.slots) < sealedMax {
		if index++; index > 120 {
			t.Fatal("nothing holds apply back")
		}
		r.Writer().Put(Lease, []byte("big"), value)
		r.commit(index)
	}
	if index < 104 {
		t.Fatalf("held back at entry %d already", index)
	}
	got := ask(false)
	got.base.release()
	if got.journal.bytes < journalBytes || len(r.slots) != 0 {
		t.Errorf("journal of %d bytes, %d seals held back", got.journal.bytes, len(r.slots))
	}
	if err := r.send.Send(context.Background(), abandon{}); err != nil {
		t.Fatal(err)
	}
	r.shutInOrder()
}

// A defragmentation that cannot be done leaves everything as it was, and the backend running.
func TestDefragmentThatFails(t *testing.T) {
	path := written(t)
	r := start(t, Config{Path: path})
	r.Backend.cfg.Path = filepath.Join(filepath.Dir(path), "absent", "db")
	if err := r.Defragment(context.Background()); err == nil {
		t.Fatal("no error")
	}
	r.Backend.cfg.Path = path
	entry(r.Writer(), 101)
	r.commit(101)
	r.shutInOrder()
	if index := contentFollowsIndex(t, path); index != 101 {
		t.Errorf("index %d, want 101", index)
	}
}

// A database from the leader replaces ours, durable at once; what was not sealed is gone, old views go on.
func TestInstall(t *testing.T) {
	path, incoming := written(t), filepath.Join(t.TempDir(), "db")
	other := start(t, Config{Path: incoming})
	for i := uint64(1); i <= 300; i++ {
		entry(other.Writer(), i)
	}
	other.commit(300)
	other.shutInOrder()

	r := start(t, Config{Path: path})
	if err := r.Install(context.Background(), incoming+".absent", 300); err == nil {
		t.Fatal("a file that is not there was installed")
	}
	if err := r.Install(context.Background(), incoming, 299); err == nil || !strings.Contains(err.Error(), "ends at entry 300") {
		t.Fatalf("a database as of another entry: %v", err)
	}
	for size, want := range map[int64]string{0: "empty", 100: "truncated", 20000: "truncated"} {
		short := filepath.Join(t.TempDir(), "db")
		copyFile(t, incoming, short)
		if err := os.Truncate(short, size); err != nil {
			t.Fatal(err)
		}
		if err := r.Install(context.Background(), short, 300); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a database of %d bytes: %v, want %s", size, err, want)
		}
	}
	view := r.Acquire()
	r.Writer().Put(Auth, []byte("not sealed"), nil)
	if err := r.Install(context.Background(), incoming, 300); err != nil {
		t.Fatal(err)
	}
	if index, term := r.ConsistentIndex(); index != 300 || term != 1 {
		t.Errorf("index %d term %d, want 300 and 1", index, term)
	}
	now := r.Acquire()
	if now.Get(Auth, []byte("not sealed")) != nil {
		t.Error("an unsealed change survived")
	}
	if got := binary.BigEndian.Uint64(view.Get(Lease, []byte("last"))); got != 100 {
		t.Errorf("the old view shows entry %d", got)
	}
	if got := binary.BigEndian.Uint64(now.Get(Lease, []byte("last"))); got != 300 {
		t.Errorf("the new view shows entry %d", got)
	}
	view.Release()
	now.Release()
	entry(r.Writer(), 301)
	r.commit(301)
	if !locked(t, path) {
		t.Error("the installed file is not locked")
	}
	r.shutInOrder()
	if index := contentFollowsIndex(t, path); index != 301 {
		t.Errorf("index %d, want 301", index)
	}
}

// BC-68: an install in the middle of a defragmentation wins.
func TestInstallDuringDefragment(t *testing.T) {
	path, incoming := written(t), filepath.Join(t.TempDir(), "db")
	copyFile(t, path, incoming)
	r := start(t, Config{Path: path})
	f, err := openTemp(&r.cfg, 0)
	if err != nil {
		t.Fatal(err)
	}
	reply := make(chan roundReply, 1)
	send := func(m message) {
		t.Helper()
		if err := r.send.Send(context.Background(), m); err != nil {
			t.Fatal(err)
		}
	}
	send(round{true, reply})
	(<-reply).base.release()
	if err := r.Install(context.Background(), incoming, 100); err != nil {
		t.Fatal(err)
	}
	send(round{false, reply})
	if got := <-reply; !errors.Is(got.err, ErrSuperseded) {
		t.Errorf("next round: %v", got.err)
	}
	done := make(chan error, 1)
	send(finish{&copier{dst: f}, done})
	if got := <-done; !errors.Is(got, ErrSuperseded) {
		t.Errorf("finish: %v", got)
	}
	f.leave()
	defer r.serve(100)()
	contentOf(t, r, 100)
}

// openStream plays apply for a Snapshot.
func openStream(t *testing.T, r *running, index uint64) *SnapshotStream {
	t.Helper()
	end := r.serve(index)
	defer end()
	stream, err := r.Snapshot(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

// A snapshot is a whole database with everything that apply had written, and says at which index. Writes
// go on while it is read.
func TestSnapshotStream(t *testing.T) {
	r := start(t, Config{Path: written(t)})
	for i := uint64(101); i <= 150; i++ {
		entry(r.Writer(), i) // neither sealed nor flushed
	}
	stream := openStream(t, r, 150)
	if stream.Index != 150 || stream.Term != 1 {
		t.Errorf("index %d term %d, want 150 and 1", stream.Index, stream.Term)
	}
	for i := uint64(151); i <= 400; i++ {
		entry(r.Writer(), i)
		r.commit(i)
	}
	copied := dbPath(t)
	f, err := os.Create(copied)
	if err != nil {
		t.Fatal(err)
	}
	if n, err := stream.WriteTo(f); err != nil || n != stream.Size || n%int64(newPageBytes) != 0 {
		t.Errorf("%d bytes, want %d: %v", n, stream.Size, err)
	}
	f.Close()
	stream.Close()
	stream.Close()
	if n := r.ReadTransactions(); n != 1 {
		t.Errorf("%d read transactions", n)
	}
	checkPages(t, copied)
	if index := contentFollowsIndex(t, copied); index != 150 {
		t.Errorf("index %d in the snapshot", index)
	}
	broken, err := r.Snapshot(expired(t))
	if err == nil {
		t.Errorf("snapshot %v without an apply", broken)
	}
	r.shutInOrder()
}

func expired(t *testing.T) context.Context {
	ctx, cancel := context.WithDeadline(context.Background(), time.Now())
	t.Cleanup(cancel)
	return ctx
}
