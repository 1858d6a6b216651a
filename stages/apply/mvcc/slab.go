package mvcc

import (
	"encoding/binary"
	"slices"

	"sluice/stages/wire"
)

const (
	slabBytes      = 1 << 20
	slabSingle     = 4        // a record of at least a slab's bytes/slabSingle gets a slab of its own
	slabHeadBytes  = 4        // in front of every record: its length, so that a slab can be walked
	slabDead       = 1 << 31  // in the head: no entry points to the record any more
	slabSparse     = 4        // a slab is rewritten when less than 1/slabSparse of it is live
	sparseStepMax  = 32 << 10 // bytes of a sparse slab looked at per Publish
	noSlab         = 0        // the table's first place stays empty
	tableGrowExtra = 16
)

// slabs keeps the newest values: the writer's side. The table of blocks is what views share; a place of it
// is reused for another block only in a new copy of the table, so a view's table always shows the blocks
// that its pages point to, and keeps them from being collected.
type slabs struct {
	table    []*block
	tableOwn bool // the table was copied since the last Publish
	stats    []slabStat
	free     []uint32
	current  uint32 // the slab being filled; noSlab at first
	sparse   []uint32
	scanAt   uint32 // how far the first of sparse has been rewritten
	bytes    int64  // Σ len of the blocks
	bytesMax int64
	block    int // slabBytes; less in tests
	memory   *blocks
	retired  []*block // since the last Publish: the running change may still read them
}

type slabStat struct {
	used, live uint32 // bytes handed out; bytes of them that entries point to
	queued     bool   // in sparse, or not yet all adopted: see Store.Adopt
}

func newSlabs(bytesMax int64) slabs {
	return slabs{
		bytesMax: bytesMax, block: slabBytes, memory: newBlocks(slabBytes),
		table: make([]*block, 1, tableGrowExtra), stats: make([]slabStat, 1),
	}
}

// put copies record b into a slab and returns its location, or noSlab if the cache is full. A rewrite may exceed the
// budget by one slab, because it frees one. Meanwhile no new values are cached: they would fill the extra slab, and the
// rewrite would add another.
func (sl *slabs) put(b []byte, rewrite bool) (slab, at uint32) {
	n := len(b) + slabHeadBytes
	if !rewrite && sl.bytes > sl.bytesMax {
		return noSlab, 0
	}
	if n >= sl.block/slabSingle {
		if slab = sl.add(n, rewrite); slab == noSlab {
			return noSlab, 0
		}
		return slab, sl.fill(slab, b)
	}
	if sl.current == noSlab || int(sl.stats[sl.current].used)+n > sl.block {
		if sl.current != noSlab {
			sl.check(sl.current) // retiring it can make room for the next one
		}
		if sl.current = sl.add(sl.block, rewrite); sl.current == noSlab {
			return noSlab, 0
		}
	}
	return sl.current, sl.fill(sl.current, b)
}

func (sl *slabs) fill(slab uint32, b []byte) (at uint32) {
	mem := sl.table[slab].mem
	at = reserveRecord(mem, &sl.stats[slab], len(b))
	copy(mem[at:], b)
	return at
}

// reserveRecord appends the head of a record of n bytes to a slab and returns where the record goes.
func reserveRecord(mem []byte, st *slabStat, n int) (at uint32) {
	at = st.used + slabHeadBytes
	binary.LittleEndian.PutUint32(mem[st.used:], uint32(n))
	st.used = at + uint32(n)
	st.live += uint32(n) + slabHeadBytes
	return at
}

// add makes room for a block of n bytes.
func (sl *slabs) add(n int, rewrite bool) uint32 {
	if !rewrite && !sl.room(n) {
		return noSlab
	}
	return sl.place(sl.memory.new(n), slabStat{})
}

// room says whether the budget has n bytes left.
func (sl *slabs) room(n int) bool { return sl.bytes+int64(n) <= sl.bytesMax }

// place puts block b into the table.
func (sl *slabs) place(b *block, st slabStat) uint32 {
	sl.bytes += int64(len(b.mem))
	if len(sl.free) == 0 {
		// Places behind a view's table are never looked at by it, so appending needs no copy.
		sl.table = append(sl.table, b)
		sl.stats = append(sl.stats, st)
		return uint32(len(sl.table) - 1)
	}
	slab := sl.free[len(sl.free)-1]
	sl.free = sl.free[:len(sl.free)-1]
	sl.ownTable()
	sl.table[slab], sl.stats[slab] = b, st
	return slab
}

func (sl *slabs) ownTable() {
	if !sl.tableOwn {
		sl.table = append(make([]*block, 0, len(sl.table)+tableGrowExtra), sl.table...)
		sl.tableOwn = true
	}
}

// drop says that no entry points to a record of n bytes at place at in slab any more. It is marked, so that a
// rewrite need not look for its key: of a sparse slab most records are such. Views do not read heads.
func (sl *slabs) drop(slab, at, n uint32) {
	if slab == noSlab {
		return
	}
	binary.LittleEndian.PutUint32(sl.table[slab].mem[at-slabHeadBytes:], n|slabDead)
	sl.stats[slab].live -= n + slabHeadBytes
	if slab != sl.current {
		sl.check(slab)
	}
}

// check retires slab when nothing in it is live, and queues it for a rewrite when little is.
func (sl *slabs) check(slab uint32) {
	st := &sl.stats[slab]
	switch {
	case st.queued: // rewrite retires it
	case st.live == 0:
		sl.retire(slab)
	case int(st.live)*slabSparse < len(sl.table[slab].mem):
		st.queued = true
		sl.sparse = append(sl.sparse, slab)
	}
}

func (sl *slabs) retire(slab uint32) {
	sl.bytes -= int64(len(sl.table[slab].mem))
	sl.ownTable()
	sl.retired = append(sl.retired, sl.table[slab])
	sl.table[slab] = nil
	sl.free = append(sl.free, slab)
}

// publish returns the table for a view.
func (sl *slabs) publish() []*block {
	sl.tableOwn = false
	clear(sl.retired)
	sl.retired = sl.retired[:0]
	return sl.table[:len(sl.table):len(sl.table)]
}

// rewriteSparse moves what is live in the oldest sparse slab to the current one, looking at no more than
// budget bytes.
func (s *Store) rewriteSparse(budget int) {
	sl := &s.slabs
	for budget > 0 && len(sl.sparse) > 0 {
		slab := sl.sparse[0]
		mem, used := sl.table[slab].mem, sl.stats[slab].used
		for budget > 0 && sl.scanAt < used && sl.stats[slab].live > 0 {
			head := binary.LittleEndian.Uint32(mem[sl.scanAt:])
			n, at := head&^slabDead, sl.scanAt+slabHeadBytes
			if head == n {
				s.rewrite(slab, at, mem[at:at+n])
			}
			sl.scanAt = at + n
			budget -= int(n + slabHeadBytes)
		}
		if budget <= 0 && sl.stats[slab].live > 0 {
			return
		}
		if live := sl.stats[slab].live; live != 0 {
			panicNumbers("live bytes left in a rewritten slab", int64(slab), int64(live))
		}
		sl.scanAt = 0
		sl.sparse = slices.Delete(sl.sparse, 0, 1)
		sl.retire(slab)
	}
}

// rewrite moves record b, at place at of slab, to which an entry points.
func (s *Store) rewrite(slab, at uint32, b []byte) {
	key := recordKey(b)
	p := s.page(key)
	i, ok := p.find(key)
	if !ok || p.entry(i).slab != slab || p.entry(i).valueAt != at {
		panicNumbers("no entry for a live record of a slab: slab, place", int64(slab), int64(at))
	}
	e, _ := s.own(p).change(i, false)
	e.slab, e.valueAt = s.slabs.put(b, true)
	s.slabs.drop(slab, at, uint32(len(b)))
}

// recordKey returns the key of an encoded mvccpb.KeyValue, aliasing it.
func recordKey(b []byte) []byte {
	var kv wire.KeyValue
	decodeRecord(&kv, b)
	return kv.Key
}

// decodeRecord decodes what this package has encoded or checked itself.
func decodeRecord(kv *wire.KeyValue, b []byte) {
	if err := kv.Decode(b); err != nil {
		panic("mvcc: damaged record of a key: " + err.Error())
	}
}
