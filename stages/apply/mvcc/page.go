package mvcc

import (
	"bytes"
	"hash/crc32"
	"math/bits"
	"slices"
	"sort"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	pageKeysMax  = 64 // a page that would exceed it is split; page.changed has a bit for each
	pageKeysFill = 48 // the most keys in a page that the sweep joins
	pageKeysMin  = 16 // the sweep joins neighbours that fit a page when one is below it
	editsMax     = 8  // of entries, before a page gets a block of entries of its own
)

// entry is one key of a page with its newest record. It holds no pointers.
type entry struct {
	main                   int64  // the revision of the newest record
	sub                    uint32 // see revision
	sum                    uint32 // of the record as it is stored; see sumOf. 0 for a tombstone
	create, version, lease int64
	keyAt, keyBytes        uint32 // the key in the page's block
	slab, valueAt          uint32 // where the encoded record lies; slab 0 = only in the backend
	size                   uint32 // encoded bytes of the record, 0 for a tombstone
	past                   uint32 // 1 + its place in the page's pasts, 0 = no older record
}

func (e *entry) revision() revision { return revision{e.main, e.sub} }

func (e *entry) deleted() bool { return e.sub&tombstone != 0 }

// record is an older record of a key: enough to find it in the backend, and to know its size and checksum.
type record struct {
	main           int64
	sub, size, sum uint32
}

func (r record) revision() revision { return revision{r.main, r.sub} }

func (r record) deleted() bool { return r.sub&tombstone != 0 }

// record is the newest record of the entry.
func (e *entry) record() record { return record{e.main, e.sub, e.size, e.sum} }

// summary is what a page or a subtree tells without being looked into.
type summary struct {
	live    int64 // keys that are not deleted
	bytes   int64 // Σ rowBytes of their newest records
	highest int64 // main revision of the newest change ever made in it; it never falls
}

// edit is an entry that is newer than the one in the page's block, with all its older records.
type edit struct {
	entry
	past []record
}

// page is a leaf of the index: the keys of one interval, sorted. While a view shows it it never changes;
// what a newer copy appends to blocks that both share lies beyond the older one's length.
//
// A batch of random puts meets each page once, so that copying a page for it would cost 4 KiB a put, twelve
// times what the put itself keeps. So a copy shares the block of entries, which are 64 bytes each, and has only
// those in a list of its own that differ; when that list is full, the next copy gets a whole block.
//
// Example: of 48 entries the fifth and the ninth were put since. changed is 1<<4 | 1<<8, edits are those two;
// the ninth is found at the number of bits of changed below its own, 1.
//
// A key is looked for by its print, a byte that is likely to differ from those of the others: the search then
// touches one entry and one key, where halving the interval would touch six of each.
type page struct {
	low     string // the interval begins here; every key is >= low
	keys    []byte // key bytes; keys that left the page leave theirs until it is rebuilt
	ents    []entry
	prints  [pageKeysMax]byte // of the key of each entry
	pasts   [][]record        // older records of one key of ents each, in revision order
	changed uint64            // bit i: entry i is in edits, and what ents says of it is old
	edits   []edit            // in the order of their places
	tombs   int32             // entries that are deleted
	shared  bool              // ents and pasts are an older copy's: hands off
	sum     summary
	history int64  // Σ historyAt of its entries
	epoch   uint64 // of the store when this copy was made: it may change while the epochs are equal
}

// entry returns the newest of entry i.
func (p *page) entry(i int) *entry {
	if p.changed>>i&1 == 0 {
		return &p.ents[i]
	}
	return &p.edits[p.rank(i)].entry
}

// past returns the older records of entry i, in revision order.
func (p *page) past(i int) []record {
	if p.changed>>i&1 != 0 {
		return p.edits[p.rank(i)].past
	}
	if past := p.ents[i].past; past != 0 {
		return p.pasts[past-1]
	}
	return nil
}

// rank is the place in edits of entry i, or where it would stand.
func (p *page) rank(i int) int { return bits.OnesCount64(p.changed & (1<<i - 1)) }

// rowBytes is the space of a record of size bytes in a range response.
func rowBytes(size uint32) int64 { return int64(1 + protowire.SizeBytes(int(size))) }

func (p *page) key(i int) []byte {
	e := &p.ents[i]
	return p.keys[e.keyAt : e.keyAt+e.keyBytes : e.keyAt+e.keyBytes]
}

// print is a key's byte of prints.
func print(key []byte) byte { return byte(crc32.Update(0, castagnoli, key)) }

// find returns the place of the first key that is not below key, and whether it is key.
func (p *page) find(key []byte) (int, bool) {
	prints, c := p.prints[:len(p.ents)], print(key)
	for from := 0; ; {
		i := bytes.IndexByte(prints[from:], c)
		if i < 0 {
			break
		}
		if from += i; bytes.Equal(p.key(from), key) {
			return from, true
		}
		from++
	}
	return p.place(key), false
}

// place returns the place of the first key that is not below key.
func (p *page) place(key []byte) int {
	lo, hi := 0, len(p.ents)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if bytes.Compare(p.key(mid), key) < 0 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// at returns the record of entry i that a read at revision rev sees. newest says that it is the entry's own.
func (p *page) at(i int, rev int64) (r record, newest, ok bool) {
	e := p.entry(i)
	if e.main <= rev {
		return e.record(), true, !e.deleted()
	}
	past := p.past(i)
	n := sort.Search(len(past), func(n int) bool { return past[n].main > rev })
	if n == 0 {
		return record{}, false, false
	}
	return past[n-1], false, !past[n-1].deleted()
}

// copy returns a copy that may change in epoch. It shares all but the edits, which get room for one more, and
// nothing once they are full.
func (p *page) copy(epoch uint64) *page {
	c := *p
	c.epoch, c.shared = epoch, true
	if len(p.edits) == editsMax {
		c.flatten()
	} else {
		c.edits = append(make([]edit, 0, len(p.edits)+1), p.edits...)
	}
	return &c
}

// flatten gives p blocks of its own, with the edits in them and room for more entries.
func (p *page) flatten() {
	if !p.shared {
		return
	}
	p.ents = append(make([]entry, 0, (len(p.ents)+8)&^7), p.ents...)
	p.pasts = append(make([][]record, 0, len(p.pasts)+len(p.edits)), p.pasts...)
	for n, at := 0, p.changed; at != 0; n, at = n+1, at&(at-1) {
		c := &p.edits[n]
		e := &p.ents[bits.TrailingZeros64(at)]
		*e = c.entry
		if e.past != 0 {
			p.pasts[e.past-1] = c.past
		} else if len(c.past) > 0 {
			p.pasts = append(p.pasts, c.past)
			e.past = uint32(len(p.pasts))
		}
	}
	p.changed, p.edits, p.shared = 0, nil, false
}

// change returns entry i to be changed, and its older records, where there is a place for them: with past, one is
// made.
func (p *page) change(i int, past bool) (*entry, *[]record) {
	if p.shared && p.changed>>i&1 == 0 && len(p.edits) == editsMax {
		p.flatten()
	}
	if !p.shared {
		e := &p.ents[i]
		if e.past == 0 && past {
			p.pasts = append(p.pasts, nil)
			e.past = uint32(len(p.pasts))
		}
		if e.past == 0 {
			return e, nil
		}
		return e, &p.pasts[e.past-1]
	}
	if p.changed>>i&1 == 0 {
		p.edits = slices.Insert(p.edits, p.rank(i), edit{p.ents[i], p.past(i)})
		p.changed |= 1 << i
	}
	c := &p.edits[p.rank(i)]
	return &c.entry, &c.past
}

// count adds entry e to the page's summary, or takes it out with by = -1.
func (p *page) count(e *entry, by int64) {
	if e.deleted() {
		p.tombs += int32(by)
		return
	}
	p.sum.live += by
	p.sum.bytes += by * rowBytes(e.size)
}

// supersede replaces the newest record of entry i by that of e, whose key and past are not looked at.
func (p *page) supersede(i int, e entry) {
	old, past := p.change(i, true)
	p.count(old, -1)
	e.keyAt, e.keyBytes, e.past = old.keyAt, old.keyBytes, old.past
	if *past == nil {
		*past = make([]record, 0, 2)
	}
	*past = append(*past, old.record())
	if !old.deleted() { // a tombstone was history from the start
		p.history += rowBytes(old.size)
	}
	p.history += e.tombstoneBytes()
	*old = e
	p.count(&e, 1)
	p.sum.highest = max(p.sum.highest, e.main)
}

// insert adds key at place i with its first record.
func (p *page) insert(i int, key []byte, e entry) {
	p.flatten()
	e.keyAt, e.keyBytes, e.past = uint32(len(p.keys)), uint32(len(key)), 0
	if cap(p.keys)-len(p.keys) < len(key) {
		// Double the block, but only as far as the page can fill it. append would copy long keys five times.
		p.keys = slices.Grow(p.keys, min(len(p.keys)+len(key), (pageKeysMax-len(p.ents))*len(key)))
	}
	p.keys = append(p.keys, key...)
	copy(p.prints[i+1:], p.prints[i:len(p.ents)])
	p.prints[i] = print(key)
	p.ents = slices.Insert(p.ents, i, e)
	p.history += e.tombstoneBytes()
	p.count(&e, 1)
	p.sum.highest = max(p.sum.highest, e.main)
}

// part returns a new page with entries [from, to) of p and blocks of its own.
func (p *page) part(low string, from, to int, epoch uint64) *page {
	n := &page{low: low, epoch: epoch, ents: make([]entry, 0, (to-from+8)&^7)}
	n.take(p, from, to)
	n.history = p.historyOf(from, to)
	return n
}

// take appends entries [from, to) of o, which follow p's own. The caller updates p.history.
func (p *page) take(o *page, from, to int) {
	size := 0
	for i := from; i < to; i++ {
		size += int(o.ents[i].keyBytes)
	}
	if p.keys == nil {
		p.keys = make([]byte, 0, size+size/4)
	}
	for i := from; i < to; i++ {
		e := *o.entry(i)
		key := o.key(i)
		e.keyAt = uint32(len(p.keys))
		p.keys = append(p.keys, key...)
		e.past = 0
		if past := o.past(i); len(past) > 0 {
			p.pasts = append(p.pasts, past)
			e.past = uint32(len(p.pasts))
		}
		p.prints[len(p.ents)] = o.prints[i]
		p.ents = append(p.ents, e)
		p.count(&e, 1)
	}
	// The parts of a split page both answer for all that happened in it: too high is slower, never wrong.
	p.sum.highest = max(p.sum.highest, o.sum.highest)
}
