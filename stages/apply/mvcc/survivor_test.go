package mvcc

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"testing"

	"sluice/stages/wire"
)

func TestChecksumsCanBeJoined(t *testing.T) {
	data := make([]byte, 1<<24+300)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for _, size := range []int{0, 1, 255, 256, 65_537, 1<<24 + 1} {
		first, second := data[:200], data[200:200+size]
		got := appendSum(crc32.Checksum(first, castagnoli), crc32.Checksum(second, castagnoli), uint32(size))
		if want := crc32.Checksum(data[:200+size], castagnoli); got != want {
			t.Errorf("%d bytes: got %x, want %x", size, got, want)
		}
	}
}

// compactInSteps compacts up to rev, and returns the compaction and the keys that it has deleted.
func compactInSteps(t *testing.T, s *Store, mem *memory, rev int64, recordsMax int) (c *Compaction, deleted []string) {
	t.Helper()
	if err := s.Compact(rev); err != nil {
		t.Fatal(err)
	}
	s.Publish(mem.snapshot())
	c = s.NextCompaction()
	for done := false; !done; {
		var deletes []Deletion
		deletes, done = c.Next(s.Publish(mem.snapshot()), recordsMax)
		s.CompactionDeletes(deletes)
		for _, d := range deletes {
			deleted = append(deleted, string(d.Key))
		}
	}
	s.FinishCompaction(c)
	return c, deleted
}

func TestCompactionReadsOnlyAroundWhatHasChanged(t *testing.T) {
	const keys, changes = 20_000, 100
	s, mem := emptyStore(t)
	for i := range keys {
		mustPut(t, s, fmt.Sprint("key", i), "first")
	}
	for i := range changes {
		mustPut(t, s, fmt.Sprint("key", i*keys/changes), "second")
	}
	if c, deleted := compactInSteps(t, s, mem, s.Revision(), 1000); len(deleted) != changes || c.Scanned() != changes {
		t.Errorf("read %d records to delete %d, want %d of each", c.Scanned(), len(deleted), changes)
	}
}

func TestCompactionDeletesATombstoneThatOnlyTheBackendHasKept(t *testing.T) {
	s, mem := emptyStore(t)
	fill := func(prefix string) {
		for i := range 2 * runMin {
			mustPut(t, s, fmt.Sprint(prefix, i), "v")
		}
	}
	mustPut(t, s, "k", "first")
	fill("before")
	mustTxn(t, s, &wire.TxnRequest{Success: []wire.RequestOp{deleteOp("k", ""), putOp("k", "second")}})
	compactInSteps(t, s, mem, s.Revision(), 1000) // a watch from this revision still needs the tombstone
	s.SweepIndex(1 << 20)
	fill("after")
	if _, deleted := compactInSteps(t, s, mem, s.Revision(), 1000); len(deleted) != 1 {
		t.Errorf("deleted %q, want the tombstone", deleted)
	}
}
