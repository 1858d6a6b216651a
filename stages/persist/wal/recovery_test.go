package wal_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/persist/wal"
	"sluice/stages/persist/wal/fault"
	"sluice/stages/wire"
)

const watermarkPath = walDir + "/.synced.tmp"

func tracked(disk wal.FS) wal.Config {
	c := config(disk)
	c.TrackSyncs = true
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// appendUpTo appends entries up to last, each followed by a hard state that commits it.
func appendUpTo(w *wal.WAL, last uint64) {
	for w.LastIndex() < last {
		w.AppendEntry(entry(w.LastIndex() + 1))
		w.AppendState(wal.HardState{Term: 1, Vote: 1, Commit: w.LastIndex()})
	}
}

// syncUpTo is appendUpTo with one synced write per entry.
func syncUpTo(t *testing.T, w *wal.WAL, last uint64) {
	t.Helper()
	for w.LastIndex() < last {
		appendUpTo(w, w.LastIndex()+1)
		flush(t, w, true)
	}
}

// inspect recovers and checks a log. It fails the test on a modification, and on any error other than damage.
func inspect(t *testing.T, disk *fault.Disk, applied wal.Applied) (wal.Contents, *wal.DamageError) {
	t.Helper()
	disk.Before(func(op fault.Op) error {
		if op.Kind != fault.Open && op.Kind != fault.Read && op.Kind != fault.Lock {
			t.Errorf("recovery modified the disk: %+v", op)
		}
		return nil
	})
	defer disk.Before(nil)
	r, err := wal.Recover(tracked(disk), wal.Snapshot{})
	if err == nil {
		defer r.Abandon()
		if err = r.Check(applied); err == nil {
			return r.Contents, nil
		}
	}
	var damage *wal.DamageError
	if !errors.As(err, &damage) {
		t.Fatalf("not a DamageError: %v", err)
	}
	return wal.Contents{}, damage
}

// edited returns a copy of disk with one file changed.
func edited(disk *fault.Disk, path string, edit func([]byte) []byte) *fault.Disk {
	disk = disk.Kill()
	disk.Put(path, edit(disk.Content(path)))
	return disk
}

func zeroing(from, to int) func([]byte) []byte {
	return func(b []byte) []byte {
		clear(b[from:min(to, len(b))])
		return b
	}
}

func used(disk *fault.Disk, path string) int {
	return (len(bytes.TrimRight(disk.Content(path), "\x00")) + 7) / 8 * 8
}

func TestMarksRevealAHoleWithoutTheWatermark(t *testing.T) {
	disk, path := fault.New(), segmentPath(0, 0)
	w := create(t, tracked(disk))
	syncUpTo(t, w, 16)
	lastWrite := used(disk, path)
	syncUpTo(t, w, 17)
	must(t, disk.Remove(watermarkPath))
	for at := 0; at+512 <= lastWrite; at += 512 {
		_, damage := inspect(t, edited(disk, path, zeroing(at, at+512)), wal.Applied{})
		if damage == nil || damage.Path != path || damage.Offset > int64(at+8) {
			t.Errorf("hole at %d: %v", at, damage)
		}
	}
}

func TestLostVoteIsRefused(t *testing.T) {
	disk, path := fault.New(), segmentPath(0, 0)
	w := create(t, tracked(disk))
	syncUpTo(t, w, 3)
	end := used(disk, path)
	w.AppendState(wal.HardState{Term: 2, Vote: 5, Commit: 3})
	flush(t, w, true)
	if got, damage := inspect(t, edited(disk, path, zeroing(end, 8192)), wal.Applied{}); damage == nil {
		t.Fatalf("opened with state %+v", got.HardState)
	}
}

func TestMarksInsideAValueAreNotEvidence(t *testing.T) {
	other, path := fault.New(), segmentPath(0, 0)
	syncUpTo(t, create(t, tracked(other)), 12)
	for shift := range 8 {
		disk := fault.New()
		w := create(t, tracked(disk))
		value := append(bytes.Repeat([]byte{1}, 1024+shift), other.Content(path)[:4096]...)
		w.AppendEntry(wire.NewEntry(raftpb.EntryNormal, 1, 1, value))
		flush(t, w, false)
		if _, damage := inspect(t, edited(disk, path, zeroing(512, 1024)), wal.Applied{}); damage != nil {
			t.Errorf("shift %d: %v", shift, damage)
		}
	}
}

func TestEvidenceInLogsWithoutMarks(t *testing.T) {
	head := []rec{crcRec(), metaRec(7), snapRec(0, 0), entryRec(2, 1), entryRec(2, 2), stateRec(2, 1)}
	one := []rec{entryRec(2, 4), entryRec(2, 5), stateRec(2, 5)}
	several := []rec{entryRec(2, 4), stateRec(2, 4), entryRec(2, 5)}
	uncommitted := []rec{entryRec(2, 4), stateRec(2, 2), entryRec(2, 5)}
	for name, c := range map[string]struct {
		afterHole []rec
		applied   wal.Applied
		damaged   bool
	}{
		"etcd applied its torn batch":        {one, wal.Applied{Index: 5, Term: 2}, false},
		"etcd applied an unwritten batch":    {nil, wal.Applied{Index: 5, Term: 2}, false},
		"etcd applied a replacing entry":     {nil, wal.Applied{Index: 2, Term: 3}, false},
		"a committed entry has another term": {nil, wal.Applied{Index: 1, Term: 3}, true},
		"a follower's merged write":          {several, wal.Applied{Index: 2, Term: 2}, false},
		"several batches, one applied":       {several, wal.Applied{Index: 3, Term: 2}, true},
		"a sole voter's merged write":        {uncommitted, wal.Applied{SoleVoter: true}, false},
		"a sole voter's later commit":        {several, wal.Applied{SoleVoter: true}, true},
		"a snapshot that was not installed":  {nil, wal.Applied{Index: 2, Term: 2, SnapshotIndex: 9}, false},
		"a snapshot that the database has":   {nil, wal.Applied{Index: 9, Term: 2, SnapshotIndex: 9}, true},
	} {
		before, _ := slowWrite(0, head...)
		after, _ := slowWrite(1, c.afterHole...)
		disk := fault.New()
		disk.Put(segmentPath(0, 0), slices.Concat(before, make([]byte, 1024-len(before)), after))
		if _, damage := inspect(t, disk, c.applied); (damage != nil) != c.damaged {
			t.Errorf("%s: %v, want damage: %v", name, damage, c.damaged)
		}
	}
}

func TestDatabaseMayBeAheadOnlyAfterEtcdOrARunWithoutFsync(t *testing.T) {
	disk := fault.New()
	w := create(t, tracked(disk))
	syncUpTo(t, w, 3)
	must(t, w.Close())
	ahead := wal.Applied{Index: 4, Term: 1}
	if _, damage := inspect(t, disk, ahead); damage == nil {
		t.Error("accepted a database that is ahead of a tracked log")
	}
	if _, damage := inspect(t, disk, wal.Applied{Index: 4, Term: 1, Foreign: true}); damage != nil {
		t.Errorf("after etcd: %v", damage)
	}
	c := tracked(disk)
	c.UnsafeNoFsync = true
	w, _, err := wal.Open(c, wal.Snapshot{})
	must(t, err)
	syncUpTo(t, w, 4)
	for seed := range uint64(30) {
		if _, damage := inspect(t, disk.Crash(rand.New(rand.NewPCG(seed, 0))), ahead); damage != nil {
			t.Errorf("without fsync, seed %d: %v", seed, damage)
		}
	}
}

func TestUninstalledSnapshotDoesNotBecomeValidLater(t *testing.T) {
	for _, hint := range []wal.Snapshot{{}, {Index: 3, Term: 1}} {
		disk := logOf(segmentOf{0, []rec{crcRec(), metaRec(7), snapRec(0, 0), entryRec(1, 1), stateRec(1, 1),
			snapRec(3, 1), entryRec(1, 2), entryRec(1, 3), stateRec(1, 3)}})
		w, got, at, err := wal.OpenNewest(config(disk), hint)
		must(t, err)
		w.Abandon()
		if at.Index != 0 || len(got.Entries) != 3 {
			t.Errorf("hint %d: the log begins at %d with entries %s", hint.Index, at.Index, show(got.Entries))
		}
	}
}

func TestFaultDiskKeepsAnySubsetOfSectorsBySeed(t *testing.T) {
	disk := fault.New()
	for i := range 8 {
		path := fmt.Sprint("/", i)
		disk.Put(path, make([]byte, 3*512))
		f, err := disk.Open(path, os.O_RDWR, 0)
		must(t, err)
		_, err = f.WriteAt(bytes.Repeat([]byte{1}, 3*512), 0)
		must(t, err)
	}
	subsets := map[string]bool{}
	for seed := range uint64(200) {
		crash := func() string { return string(disk.Kill().Crash(rand.New(rand.NewPCG(seed, 0))).Content("/5")) }
		first := crash()
		if crash() != first {
			t.Fatalf("seed %d does not replay", seed)
		}
		subsets[first] = true
	}
	if len(subsets) != 8 {
		t.Errorf("%d subsets of 3 sectors, want 8", len(subsets))
	}
}
