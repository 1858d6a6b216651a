package mvcc

import "bytes"

// builder builds the pages of the keys in [from, to). The first part has no from, the last no to.
type builder struct {
	from, to []byte
	parts    int  // how many builders there are
	recalls  bool // the values are wanted

	compactRev int64
	err        error // the first damage found

	keys   keySort
	recs   []*loadChunk
	pages  []*page
	values [][][]byte // the newest ones of each page, in the order of their keys
}

func (b *builder) build(recs []*loadChunk) {
	order := b.take(recs)
	b.keys.sort(order, 0)
	var ends [pageKeysFill]int // of the records of each key of the page
	for i := 0; i < len(order); {
		n, size, end := 0, 0, i
		for ; n < pageKeysFill && end < len(order); n++ {
			first := &order[end]
			for end++; end < len(order) && b.keys.same(first, &order[end]); end++ {
			}
			ends[n] = end
			size += int(first.bytes)
		}
		p := b.page(b.keys.key(&order[i]), n, size)
		for _, end := range ends[:n] {
			b.checkHistory(order[i:end])
			b.add(p, order[i:end])
			i = end
		}
	}
	if b.from == nil && len(b.pages) == 0 {
		b.pages = append(b.pages, new(page)) // the one with the empty low is always there
	}
	b.keys, b.recs = keySort{}, nil
}

// take picks the records of the part.
func (b *builder) take(recs []*loadChunk) []sortKey {
	b.recs = recs
	total := 0
	for _, chunk := range recs {
		total += len(chunk.recs)
		b.keys.blocks = append(b.keys.blocks, chunk.keys)
	}
	order := make([]sortKey, 0, total/b.parts+total/(8*b.parts))
	for n, chunk := range recs {
		for i := range chunk.recs {
			r := &chunk.recs[i]
			key := chunk.key(r)
			if b.from != nil && bytes.Compare(key, b.from) < 0 || b.to != nil && bytes.Compare(key, b.to) >= 0 {
				continue
			}
			order = append(order, sortKey{
				block: uint32(n), at: r.keyAt, bytes: r.keyBytes, place: uint32(n*scanChunk + i),
			})
		}
	}
	return order
}

func (b *builder) record(k *sortKey) *loadRecord {
	return &b.recs[k.place/scanChunk].recs[k.place%scanChunk]
}

// page appends a page for n keys of size bytes in all, the first of which is given.
func (b *builder) page(first []byte, n, size int) *page {
	p := &page{ents: make([]entry, 0, n), keys: make([]byte, 0, size)}
	if b.from != nil || len(b.pages) > 0 {
		p.low = string(first)
	}
	b.pages = append(b.pages, p)
	if b.recalls {
		b.values = append(b.values, make([][]byte, 0, n))
	}
	return p
}

// add appends one key with all its records, oldest first, to p.
func (b *builder) add(p *page, recs []sortKey) {
	p.insert(len(p.ents), b.keys.key(&recs[0]), b.entry(b.record(&recs[len(recs)-1])))
	if len(recs) == 1 {
		return
	}
	past := make([]record, len(recs)-1)
	for i := range past {
		past[i] = b.record(&recs[i]).record()
	}
	p.pasts = append(p.pasts, past)
	p.ents[len(p.ents)-1].past = uint32(len(p.pasts))
}

// entry is a key with its newest record. Its value stays in the backend until Recall brings it.
func (b *builder) entry(r *loadRecord) (e entry) {
	e.revision = r.revision
	if r.deleted() {
		return e
	}
	e.create, e.version, e.lease, e.size = r.create, r.version, r.lease, uint32(len(r.value))
	if b.recalls {
		last := &b.values[len(b.values)-1]
		*last = append(*last, r.value)
	}
	return e
}
