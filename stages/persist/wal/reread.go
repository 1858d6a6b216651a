package wal

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// extent is a held segment as a Reader knows it.
type extent struct {
	seq, index uint64
	path       string
	id         *identity
}

// publish tells readers which segments are held now.
func (w *WAL) publish() {
	held := make([]extent, len(w.segs))
	for i, s := range w.segs {
		if s.id == nil {
			w.segs[i].id = identify(s.file)
		}
		held[i] = extent{s.seq, s.index, s.path, w.segs[i].id}
	}
	w.held.Store(&held)
}

// Reader reads entries back from a log that is being written. One goroutine uses it, beside the one that writes.
//
// It opens segments by their names, only for reading, and goes through them from the first that can have the wanted
// entry: a segment's name says from which index on. Entries that are durable, and of the asked term, are never
// overwritten, and all bytes before them stay as they are; nothing behind the last asked one is looked at. Where a
// reading has ended the next one mostly goes on, so that such places are kept, without what was read ahead there: the
// writer may be filling it.
type Reader struct {
	disk   FS
	held   func() []extent
	places []*place // the one used last is the last
}

// placesMax is how many followers may be read for in turn without beginning at a segment's start each time.
const placesMax = 4

// place is where a reading has ended: in front of the records behind entry next-1.
type place struct {
	at   extent
	file File // nil after Reader.Close
	dec  *decoder
	next uint64
}

// Reader returns a new reader of w. It also finds the released segments that are not yet purged, and locks none.
func (w *WAL) Reader() *Reader {
	return &Reader{disk: w.disk, held: func() (all []extent) {
		held := *w.held.Load()
		names, _ := w.disk.List(w.dir) // after an error, only the held segments can be read
		for _, name := range names {
			if seq, index, ok := parseSegment(name); ok && seq < held[0].seq {
				all = append(all, extent{seq: seq, index: index, path: filepath.Join(w.dir, name)})
			}
		}
		return append(all, held...)
	}}
}

// Read returns the entries from first on that have no more than bytesMax bytes, but one at least, and last as the
// last one. terms are theirs, ascending, the first run at or below first. All of them must be durable. Any error
// leaves the log as it is; the entries, or some, may not be readable then.
func (r *Reader) Read(first, last uint64, terms []wire.TermRun, bytesMax int64) (_ []*raftpb.Entry, err error) {
	p, err := r.place(first)
	if err != nil {
		return nil, fmt.Errorf("read entries from index %d: %w", first, err)
	}
	entries, err := p.read(r, last, terms, bytesMax)
	if err != nil {
		p.file.Close()
		return nil, fmt.Errorf("read entry %d: %w", p.next, err)
	}
	if len(r.places) == placesMax {
		r.places[0].close()
		r.places = slices.Delete(r.places, 0, 1)
	}
	r.places = append(r.places, p)
	return entries, nil
}

// Close closes all files, so that purging a segment frees its space. r remains usable and remembers its positions.
func (r *Reader) Close() {
	for _, p := range r.places {
		p.close()
	}
}

func (p *place) close() {
	if p.file != nil {
		_ = p.file.Close() // it was only read
		p.file, p.dec.block = nil, nil
	}
}

// resume prepares p for the next read. It fails if p was closed and its segment has been purged.
func (p *place) resume(disk FS) error {
	if p.file == nil {
		f, err := disk.Open(p.at.path, os.O_RDONLY, fileMode)
		if err != nil {
			return err
		}
		p.file, p.dec.segs[0].file = f, f
	}
	return p.dec.refresh()
}

// place takes the place in front of entry first, or makes one at the begin of the segment to look in.
func (r *Reader) place(first uint64) (*place, error) {
	if i := slices.IndexFunc(r.places, func(p *place) bool { return p.next == first }); i >= 0 {
		p := r.places[i]
		r.places = slices.Delete(r.places, i, i+1)
		if p.resume(r.disk) == nil {
			return p, nil
		}
		p.close() // the entry may be in the next segment
	}
	held := r.held()
	for _, x := range slices.Backward(held) {
		if x.index <= first {
			p := &place{next: first}
			return p, p.enter(r.disk, x, 0)
		}
	}
	return nil, fmt.Errorf("the log begins at %d", held[0].index)
}

// enter goes to the begin of a segment. crc is that of all before, 0 if nothing was read.
func (p *place) enter(disk FS, x extent, crc uint32) error {
	f, err := disk.Open(x.path, os.O_RDONLY, fileMode)
	if err != nil {
		return err
	}
	d, err := newDecoder([]segment{{seq: x.seq, index: x.index, path: x.path, file: f}})
	if err != nil {
		f.Close()
		return err
	}
	if p.file != nil {
		p.file.Close()
	}
	d.crc = crc
	p.at, p.file, p.dec = x, f, d
	return nil
}

// read goes on from p.
func (p *place) read(r *Reader, last uint64, terms []wire.TermRun, bytesMax int64) (entries []*raftpb.Entry, err error) {
	var bytes int64
	for p.next <= last {
		crc := p.dec.crc
		rec, err := p.record(r)
		if err != nil {
			return nil, err
		}
		e, err := p.entry(rec, terms)
		if err != nil {
			return nil, err
		}
		if e == nil {
			continue
		}
		if bytes += int64(len(rec.data)); len(entries) > 0 && bytes > bytesMax {
			p.dec.off, p.dec.crc = p.dec.frame, crc // the next reading begins with it
			break
		}
		p.dec.keep()
		entries = append(entries, e)
		p.next++
	}
	return entries, nil
}

// record returns the next record, of the next segment where one ends.
func (p *place) record(r *Reader) (record, error) {
	for {
		rec, err := p.dec.next()
		if err != io.EOF {
			return rec, err
		}
		if err := p.follow(r); err != nil {
			return rec, err
		}
	}
}

// follow goes on to the segment behind.
func (p *place) follow(r *Reader) error {
	for _, x := range r.held() {
		if x.seq == p.at.seq+1 {
			return p.enter(r.disk, x, p.dec.crc)
		}
	}
	return fmt.Errorf("entry is not in the log, which ends in %s at %d", p.at.path, p.dec.off)
}

// entry returns the entry in rec if it is the next one and of its term, else nil.
func (p *place) entry(rec record, terms []wire.TermRun) (*raftpb.Entry, error) {
	if rec.typ != recordEntry {
		return nil, nil
	}
	index, err := wire.EntryIndex(rec.data)
	if err != nil || index != p.next {
		return nil, err
	}
	e, err := wire.DecodeEntry(rec.data)
	if err != nil {
		return nil, err
	}
	run := sort.Search(len(terms), func(i int) bool { return terms[i].Index > index }) - 1
	if e.GetTerm() != terms[run].Term {
		return nil, nil // of a deposed leader: the right one comes behind it
	}
	return e, nil
}

// refresh forgets what was read ahead and the size as it was.
func (d *decoder) refresh() (err error) {
	if d.kept {
		d.block, d.kept = nil, false
	}
	d.block, d.blockAt = d.block[:0], d.off
	if d.size, err = d.segs[d.at].file.Size(); err != nil {
		return fmt.Errorf("read segment %s: %w", d.path(), err)
	}
	return nil
}
