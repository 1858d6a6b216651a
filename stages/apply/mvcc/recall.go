package mvcc

import (
	"encoding/binary"

	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

// Recall brings to memory the newest values, which Load has left in the backend: copying them costs a quarter of a
// start, and until it is done they are read where they are. A worker calls Next until it is done, and has apply give
// every slab to Store.Adopt. Values lie in the order of their keys, so that a read of a range finds neighbours next to
// each other.
type Recall struct {
	memory  *blocks
	block   int            // size of the slabs
	records []revision     // still to be copied
	reader  backend.Reader // that Load had
	key     []byte         // scratch
	filling *Recalled
}

// Recalled is one slab of values. It belongs to the worker until it is given to Adopt, and then to the Store.
type Recalled struct {
	block *block
	stat  slabStat
	slab  uint32 // its place in the table, once it has one
	at    uint32 // how far it was adopted
}

// Recall returns what is to be recalled after Load, nil if that is nothing. The reader that Load had must stay valid
// for as long as Next is called.
func (s *Store) Recall() *Recall {
	r := &Recall{memory: s.slabs.memory, block: s.slabs.block, records: s.loaded, reader: s.loadedFrom}
	s.loaded, s.loadedFrom = nil, nil
	if len(r.records) == 0 {
		return nil
	}
	return r
}

// Next copies up to valuesMax more values. It returns a slab once it is full, and the last one when done.
func (r *Recall) Next(valuesMax int) (full *Recalled, done bool) {
	return r.next(valuesMax, r.reader, false)
}

// NextFrom is Next with a later reader of the same store, so that the reader of Load need not be kept. It skips the
// values that have been compacted since.
func (r *Recall) NextFrom(reader backend.Reader, valuesMax int) (full *Recalled, done bool) {
	r.reader = nil
	return r.next(valuesMax, reader, true)
}

func (r *Recall) next(valuesMax int, reader backend.Reader, later bool) (full *Recalled, done bool) {
	file, _ := reader.(*backend.Snapshot)
	for ; len(r.records) > 0; r.records = r.records[1:] {
		if valuesMax == 0 {
			return nil, false
		}
		valuesMax--
		r.key = r.records[0].append(r.key[:0])
		value := reader.Get(backend.Key, r.key)
		if value == nil && later {
			continue
		}
		if value == nil {
			panic(backend.Report(reader, recordError(r.records[0], "is missing")))
		}
		if !r.room(len(value) + slabHeadBytes) {
			full, r.filling = r.filling, nil
			return full, false
		}
		mem := r.filling.block.mem
		if dst := mem[reserveRecord(mem, &r.filling.stat, len(value)):]; file != nil {
			file.CopyUnmapped(dst, value)
		} else {
			copy(dst, value)
		}
	}
	full, r.filling = r.filling, nil
	return full, true
}

// room says whether n bytes fit into the slab that is being filled, and begins one if there is none.
func (r *Recall) room(n int) bool {
	alone := n >= r.block/slabSingle
	if r.filling != nil {
		return !alone && int(r.filling.stat.used)+n <= len(r.filling.block.mem)
	}
	size := r.block
	if alone {
		size = n
	}
	r.filling = &Recalled{block: r.memory.new(size)}
	return true
}

// Adopt makes the next records of r, at most recordsMax, those that reads find. It is called until done. Values that
// were overwritten since are left out. Without room for r in the budget it adopts nothing, and nothing that comes
// after r will find room either.
func (s *Store) Adopt(r *Recalled, recordsMax int) (done, room bool) {
	sl := &s.slabs
	if r.slab == noSlab {
		if !sl.room(len(r.block.mem)) {
			return true, false
		}
		r.stat.queued = true // hands off: most records have no entry yet that points to them
		r.slab = sl.place(r.block, r.stat)
		s.table = sl.table
	}
	var p *page
	for ; recordsMax > 0 && r.at < r.stat.used; recordsMax-- {
		n, at := binary.LittleEndian.Uint32(r.block.mem[r.at:]), r.at+slabHeadBytes
		r.at = at + n
		p = s.adopt(p, r.slab, at, r.block.mem[at:r.at])
	}
	if r.at < r.stat.used {
		return false, true
	}
	sl.stats[r.slab].queued = false
	sl.check(r.slab)
	return true, true
}

// adopt has the entry of record b, at place at of slab, point to it, unless it is another record's by now. It returns
// the page of the entry; p is that of the record before, which mostly is the same.
func (s *Store) adopt(p *page, slab, at uint32, b []byte) *page {
	var kv wire.KeyValue
	s.decodeRecalled(&kv, b)
	i, known := 0, false
	if p != nil {
		i, known = p.find(kv.Key)
	}
	if !known {
		p = s.page(kv.Key)
		i, known = p.find(kv.Key)
	}
	if !known || !p.entry(i).matches(&kv, len(b)) || p.entry(i).deleted() || p.entry(i).slab != noSlab {
		s.slabs.drop(slab, at, uint32(len(b)))
		return p
	}
	r := p.entry(i).record()
	if s.scratch = r.revision().append(s.scratch[:0]); sumOf(s.scratch, b) != r.sum {
		_ = s.report(kv.Key, r, sumOf(s.scratch, b))
		s.slabs.drop(slab, at, uint32(len(b)))
		return p
	}
	p = s.own(p)
	p.flatten() // most entries of the page will change
	e, _ := p.change(i, false)
	e.slab, e.valueAt = slab, at
	return p
}
