package wal_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
	"sluice/stages/wire"
	"sluice/tests/testkit/longtest"
)

// rereadRun is a log under random appends, overwrites, checkpoints and deaths, and what it must give back.
type rereadRun struct {
	t       *testing.T
	rng     *rand.Rand
	disk    *fault.Disk
	w       *wal.WAL
	r       *wal.Reader
	log     []*raftpb.Entry // log[i] has index i+1
	term    uint64
	applied uint64 // durable, never overwritten
	durable uint64
	kept    uint64 // first entry that must be readable

	reads, overwrites, deaths int
}

// What a Reader gives is what the log says in the end, whatever segments the entries are in: none of a deposed leader,
// none of a torn end, within the bound, and after releases, purges and deaths too.
func TestReread(t *testing.T) {
	seeds := uint64(20)
	if !longtest.Enabled() {
		seeds = 5
	}
	for seed := range seeds {
		rng := rand.New(rand.NewPCG(seed, 11))
		x := &rereadRun{t: t, rng: rng, disk: fault.New(), term: 1, kept: 1}
		w, err := wal.Create(config(x.disk), goldenMetadata)
		if err != nil {
			t.Fatal(err)
		}
		x.w, x.r = w, w.Reader()
		for range 400 {
			switch rng.IntN(20) {
			case 0:
				x.overwrite()
			case 1:
				x.release()
			case 2:
				if rng.IntN(3) == 0 {
					x.die()
				}
			case 3, 4, 5, 6:
				x.read()
			default:
				x.append()
			}
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		}
		x.r.Close()
		x.w.Abandon()
		if x.reads < 50 || x.overwrites < 5 || x.deaths == 0 {
			t.Errorf("seed %d tests nothing: %d reads, %d overwrites, %d deaths", seed, x.reads, x.overwrites, x.deaths)
		}
	}
}

func (x *rereadRun) append() {
	for range 1 + x.rng.IntN(20) {
		e := wire.NewEntry(raftpb.EntryNormal, x.term, uint64(len(x.log)+1), bytes.Repeat([]byte{byte(x.term)}, x.rng.IntN(600)))
		x.log = append(x.log, e)
		x.w.AppendEntry(e)
	}
	if x.rng.IntN(3) == 0 {
		return // in the buffer
	}
	flush(x.t, x.w, true)
	x.durable = uint64(len(x.log))
	x.applied += x.rng.Uint64N(x.durable - x.applied + 1)
}

// overwrite is a new leader, who knows nothing of what was not applied.
func (x *rereadRun) overwrite() {
	if n := uint64(len(x.log)); n > x.applied {
		x.log = x.log[:x.applied+x.rng.Uint64N(n-x.applied)]
		x.overwrites++
	}
	x.term++
	x.append()
	x.durable = min(x.durable, uint64(len(x.log)))
}

// release is a checkpoint that keeps some of what is below it.
func (x *rereadRun) release() {
	if x.applied == 0 {
		return
	}
	x.w.AppendState(wal.HardState{Term: x.term, Vote: 1, Commit: x.applied})
	x.w.AppendSnapshot(wal.Snapshot{Index: x.applied, Term: x.log[x.applied-1].GetTerm(), ConfState: &raftpb.ConfState{Voters: []uint64{1}}})
	flush(x.t, x.w, true)
	x.durable = uint64(len(x.log))
	x.kept = max(x.kept, x.applied-x.rng.Uint64N(min(x.applied, 100))+1)
	x.w.Release(x.applied)
	if err := x.w.PurgeInSteps(1, x.kept, nil); err != nil {
		x.t.Fatal(err)
	}
}

// die loses what was not synced; what is below the last snapshot is not held any more.
func (x *rereadRun) die() {
	x.deaths++
	x.r.Close()
	x.w.Abandon()
	x.disk = x.disk.Crash(x.rng)
	w, contents, at, err := wal.OpenNewest(config(x.disk), wal.Snapshot{})
	if err != nil {
		x.t.Fatal(err)
	}
	x.log = append(x.log[:at.Index:at.Index], contents.Entries...)
	if got := uint64(len(x.log)); got < x.applied {
		x.t.Fatalf("the log ends at %d, %d were applied", got, x.applied)
	}
	x.w, x.r, x.kept, x.durable = w, w.Reader(), at.Index+1, uint64(len(x.log))
	for _, e := range x.log {
		x.term = max(x.term, e.GetTerm())
	}
}

func (x *rereadRun) terms(first, last uint64) (runs []wire.TermRun) {
	for i := first; i <= last; i++ {
		if term := x.log[i-1].GetTerm(); len(runs) == 0 || runs[len(runs)-1].Term != term {
			runs = append(runs, wire.TermRun{Index: i, Term: term})
		}
	}
	return runs
}

func (x *rereadRun) read() {
	if x.applied < x.kept {
		return
	}
	first := x.kept + x.rng.Uint64N(x.applied-x.kept+1)
	last := first + x.rng.Uint64N(x.applied-first+1)
	bound := int64(x.rng.IntN(20000))
	for first <= last { // goes on where it ended
		got, err := x.r.Read(first, last, x.terms(first, last), bound)
		if err != nil {
			x.t.Errorf("entries %d to %d of %d, applied %d, kept from %d on: %v", first, last, len(x.log), x.applied, x.kept, err)
			return
		}
		x.reads++
		bytes := int64(0)
		for i, e := range got {
			want := x.log[first-1+uint64(i)]
			if e.GetIndex() != want.GetIndex() || e.GetTerm() != want.GetTerm() || string(e.GetData()) != string(want.GetData()) {
				x.t.Errorf("entry %d of term %d, want %d of term %d", e.GetIndex(), e.GetTerm(), want.GetIndex(), want.GetTerm())
				return
			}
			bytes += int64(wire.EntrySize(e))
		}
		if len(got) == 0 || len(got) > 1 && bytes > bound {
			x.t.Errorf("%d entries of %d bytes, the bound is %d", len(got), bytes, bound)
			return
		}
		if first += uint64(len(got)); x.rng.IntN(4) == 0 {
			x.append() // meanwhile the log grows
		}
	}
}

// A Reader beside the writer and its preparation: all that was durable when it asks is there.
func TestRereadBesideWrites(t *testing.T) {
	c := wal.Config{Dir: filepath.Join(t.TempDir(), "wal"), SegmentBytes: 256 << 10, UnsafeNoFsync: true}
	w := create(t, c)
	prepared := make(chan error, 1)
	go func() { prepared <- w.Prepare(t.Context()) }()
	const total = 3000
	var durable atomic.Uint64
	wrote := make(chan error, 1)
	go func() {
		for i := uint64(1); i <= total; i++ {
			w.AppendEntry(wire.NewEntry(raftpb.EntryNormal, 1, i, fmt.Appendf(nil, "%d%s", i, bytes.Repeat([]byte("x"), 1000))))
			if _, err := w.Flush(true); err != nil {
				wrote <- err
				return
			}
			durable.Store(i)
		}
		wrote <- nil
	}()
	r := w.Reader()
	defer r.Close()
	terms := []wire.TermRun{{Index: 1, Term: 1}}
	var read [6][]*raftpb.Entry // more readings than places
	for done := 0; done < len(read); {
		done = 0
		for i := range read {
			first, last := uint64(len(read[i])+1), durable.Load()
			if first > total {
				done++
				continue
			}
			if last < first {
				continue
			}
			got, err := r.Read(first, last, terms, int64(10000*(i+1)))
			if err != nil {
				t.Fatal(err)
			}
			read[i] = append(read[i], got...)
		}
	}
	for _, all := range read { // what was read stays as it was
		for i, e := range all {
			if want := fmt.Sprint(i + 1); e.GetIndex() != uint64(i+1) || string(e.GetData()[:len(want)]) != want {
				t.Fatalf("entry %d where %d is due: %.10q", e.GetIndex(), i+1, e.GetData())
			}
		}
	}
	if err := <-wrote; err != nil {
		t.Fatal(err)
	}
	w.Abandon()
	if err := <-prepared; !errors.Is(err, wal.ErrClosed) {
		t.Error(err)
	}
}

// Damage is told, and the log goes on; so is what is not there.
func TestRereadErrors(t *testing.T) {
	disk := fault.New()
	w := create(t, config(disk))
	fill(t, w, 3)
	r := w.Reader()
	defer r.Close()
	terms := []wire.TermRun{{Index: 1, Term: 1}}
	if got, err := r.Read(1, 3, terms, 1<<20); err != nil || len(got) != 3 {
		t.Fatalf("%d entries, %v", len(got), err)
	}
	if _, err := r.Read(3, 4, terms, 1<<20); err == nil {
		t.Error("an entry behind the end")
	}
	if _, err := r.Read(3, 3, []wire.TermRun{{Index: 1, Term: 2}}, 1<<20); err == nil {
		t.Error("an entry of a term that the log does not have")
	}
	disk.Corrupt(segmentPath(1, 2), 4000, 'y')
	if _, err := r.Read(2, 3, terms, 1<<20); !errors.Is(err, wal.ErrCRCMismatch) {
		t.Errorf("damage: %v", err)
	}
	if got, err := r.Read(1, 1, terms, 1<<20); err != nil || len(got) != 1 {
		t.Errorf("before the damage: %d entries, %v", len(got), err)
	}
	fill(t, w, 4)
	w.Release(4)
	if err := w.Purge(1); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Read(1, 1, terms, 1<<20); err == nil {
		t.Error("a segment that was released")
	}
	if got, err := r.Read(4, 4, terms, 1); err != nil || len(got) != 1 {
		t.Errorf("behind the release: %d entries, %v", len(got), err)
	}
}
