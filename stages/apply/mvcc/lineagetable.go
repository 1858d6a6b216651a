package mvcc

import (
	"hash/maphash"
	"math/bits"
)

const (
	lineageSlotsMin = 64   // a power of two
	lineageChunk    = 1024 // entries that are allocated at once
)

// lineageTable holds a lineage for each key of a scan. Keys can be long, so a 128-bit hash stands for each.
//
// It is a hash table with linear probing. A map takes several times as long for a million keys, because it moves all
// entries when it grows and misses the CPU cache more often. Here, entries stay in place and only the slots move.
type lineageTable struct {
	seeds  [2]maphash.Seed
	slots  []lineageSlot // a power of two, at most three quarters in use
	chunks []*[lineageChunk]lineageEntry
	count  uint32
}

type lineageSlot struct {
	tag    uint32 // a part of the key's hash, whose high bits choose the slot
	number uint32 // of the entry, counted from 1; 0 in a free slot
}

type lineageEntry struct {
	hash    [2]uint64
	lineage lineage
}

func newLineageTable() *lineageTable {
	return &lineageTable{
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		slots: make([]lineageSlot, lineageSlotsMin),
	}
}

// of returns the lineage of key, which is zero at first.
func (t *lineageTable) of(key []byte) *lineage {
	return t.ofHash([2]uint64{maphash.Bytes(t.seeds[0], key), maphash.Bytes(t.seeds[1], key)})
}

func (t *lineageTable) ofHash(hash [2]uint64) *lineage {
	if int(t.count) >= len(t.slots)/4*3 {
		t.grow()
	}
	tag := uint32(hash[0])
	i := t.first(tag)
	for ; t.slots[i].number != 0; i = t.next(i) {
		if slot := t.slots[i]; slot.tag == tag && t.entry(slot.number).hash == hash {
			return &t.entry(slot.number).lineage
		}
	}
	if t.count%lineageChunk == 0 {
		t.chunks = append(t.chunks, new([lineageChunk]lineageEntry))
	}
	t.count++
	t.slots[i] = lineageSlot{tag: tag, number: t.count}
	added := t.entry(t.count)
	added.hash = hash
	return &added.lineage
}

func (t *lineageTable) entry(number uint32) *lineageEntry {
	return &t.chunks[(number-1)/lineageChunk][(number-1)%lineageChunk]
}

// first returns the slot at which the search for tag starts. It keeps the order of tags, so grow writes sequentially.
func (t *lineageTable) first(tag uint32) int {
	return int(tag >> (32 - bits.TrailingZeros(uint(len(t.slots)))))
}

func (t *lineageTable) next(i int) int { return (i + 1) & (len(t.slots) - 1) }

func (t *lineageTable) grow() {
	old := t.slots
	t.slots = make([]lineageSlot, 2*len(old))
	for _, slot := range old {
		if slot.number == 0 {
			continue
		}
		i := t.first(slot.tag)
		for t.slots[i].number != 0 {
			i = t.next(i)
		}
		t.slots[i] = slot
	}
}
