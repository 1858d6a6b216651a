package persist

import (
	"os"
	"sync/atomic"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
	"sluice/stages/wire"
)

// readCounter is a disk that counts the files that are open for reading, and the reads from the start of a file.
type readCounter struct {
	wal.FS
	open, rewinds atomic.Int32
}

type countedFile struct {
	wal.File
	disk *readCounter
}

func (d *readCounter) Open(name string, flag int, perm os.FileMode) (wal.File, error) {
	f, err := d.FS.Open(name, flag, perm)
	if err != nil || flag != os.O_RDONLY {
		return f, err
	}
	d.open.Add(1)
	return countedFile{f, d}, nil
}

func (f countedFile) ReadAt(p []byte, offset int64) (int, error) {
	if offset == 0 {
		f.disk.rewinds.Add(1)
	}
	return f.File.ReadAt(p, offset)
}

func (f countedFile) Close() error {
	f.disk.open.Add(-1)
	return f.File.Close()
}

// lastReread keeps the newest response of the reader.
type lastReread struct {
	discard
	Rereadings
}

func (l *lastReread) Reread(r Rereadings) { l.Rereadings = r }

func TestRereadKeepsItsPositionButNoOpenSegment(t *testing.T) {
	disk, out := &readCounter{FS: fault.New()}, &lastReread{}
	w, err := wal.Create(wal.Config{Disk: disk, Dir: "/wal", SegmentBytes: 4096}, wal.Metadata{})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Abandon()
	for index := uint64(1); index <= 12; index++ { // four to a segment
		w.AppendEntry(wire.NewEntry(raftpb.EntryNormal, 1, index, make([]byte, 1100)))
		if _, err := w.Flush(true); err != nil {
			t.Fatal(err)
		}
	}
	stage, reader := New(Config{WAL: w, Out: out}), w.Reader()
	read := func(index uint64) {
		t.Helper()
		stage.StepReread(reader, []Reread{{First: index, Last: index, Terms: []wire.TermRun{{Index: 1, Term: 1}}}})
		if out.Err != nil || out.Entries[0].GetIndex() != index {
			t.Fatalf("entry %d: %+v", index, out.Rereadings)
		}
		if n := disk.open.Load(); n != 0 {
			t.Fatalf("%d segments are open after reading entry %d", n, index)
		}
	}
	for index := uint64(1); index <= 4; index++ {
		read(index)
	}
	if n := disk.rewinds.Load(); n != 1 {
		t.Errorf("the first segment was read from its start %d times", n)
	}
	w.Release(6)
	if err := w.Purge(1); err != nil {
		t.Fatal(err)
	}
	if names, _ := disk.List("/wal"); len(names) != 3 {
		t.Fatalf("the first of four segments was not purged: %q", names)
	}
	read(5) // the position is at the end of the purged segment
}
