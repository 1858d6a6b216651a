package replicate

import (
	"slices"
	"sort"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// past is the part of the log that memory has given up while the segments still hold it: persist purges none of
// them that has an entry above index (Stage.FirstKept). A follower that needs it is sent what the reader brings, one
// window at a time; all that is here of the rest is terms, for matching, and sizes, for the bound.
//
// It ends where the log in memory begins. Everything in it is applied and synced, and never overwritten; the
// segments may hold other entries of the same indexes, of deposed leaders, from which the terms tell it.
type past struct {
	pieceBytes int64 // what is forgotten at once, at least

	index, term uint64 // of the entry before the first one
	runs        []wire.TermRun
	pieces      []piece // ascending
	bytes       int64   // of all pieces, by entryBytes

	window      []*raftpb.Entry // read back, contiguous
	windowBytes int64           // by entryBytes

	missed bool // raft was refused something that can be read back
	short  bool // as missed, by the last question of Entries
}

// piece is what is forgotten together: the entries behind the piece before, up to last.
type piece struct {
	last, term uint64
	bytes      int64
}

// piecesMax is how many pieces the past has, about, when it is as large as a snapshot.
const piecesMax = 1 << 12

// begin makes the past empty: the log begins behind (index, term).
func (p *past) begin(index, term uint64) {
	clear(p.window)
	*p = past{pieceBytes: p.pieceBytes, index: index, term: term, runs: p.runs[:0], pieces: p.pieces[:0], missed: p.missed}
}

// add takes over the entry that follows. Entry 1 is a piece by itself, because only an empty log lacks it.
func (p *past) add(e *raftpb.Entry) {
	term := e.GetTerm()
	if n := len(p.runs); n == 0 || p.runs[n-1].Term != term {
		p.runs = append(p.runs, wire.TermRun{Index: e.GetIndex(), Term: term})
	}
	n := entryBytes(e)
	p.bytes += n
	if i := len(p.pieces) - 1; i >= 0 && p.pieces[i].last > 1 && p.pieces[i].bytes < p.pieceBytes {
		p.pieces[i] = piece{e.GetIndex(), term, p.pieces[i].bytes + n}
		return
	}
	p.pieces = append(p.pieces, piece{e.GetIndex(), term, n})
}

// forget gives up the oldest pieces below the entry at first, until no more than bytesMax are left.
func (p *past) forget(first uint64, bytesMax int64) {
	n := 0
	for ; n < len(p.pieces) && p.pieces[n].last < first && p.bytes > bytesMax; n++ {
		p.index, p.term = p.pieces[n].last, p.pieces[n].term
		p.bytes -= p.pieces[n].bytes
	}
	p.pieces = slices.Delete(p.pieces, 0, n)
	gone := 0
	for gone+1 < len(p.runs) && p.runs[gone+1].Index <= p.index+1 {
		gone++
	}
	p.runs = slices.Delete(p.runs, 0, gone)
	if len(p.window) > 0 && p.window[0].GetIndex() <= p.index {
		p.close()
	}
}

// termOf returns the term of the entry at i, which is in the past or just before it.
func (p *past) termOf(i uint64) uint64 {
	if i == p.index {
		return p.term
	}
	n := sort.Search(len(p.runs), func(n int) bool { return p.runs[n].Index > i })
	return p.runs[n-1].Term
}

// terms returns the runs of the entries from first to last.
func (p *past) terms(first, last uint64) []wire.TermRun {
	from := sort.Search(len(p.runs), func(n int) bool { return p.runs[n].Index > first }) - 1
	to := sort.Search(len(p.runs), func(n int) bool { return p.runs[n].Index > last })
	return slices.Clone(p.runs[from:to])
}

// open makes entries the window. It says false, and changes nothing, if they are not of the past that ends at last.
func (p *past) open(entries []*raftpb.Entry, last uint64) bool {
	if len(entries) == 0 {
		return false
	}
	for i, e := range entries {
		at := entries[0].GetIndex() + uint64(i)
		if e.GetIndex() != at || at <= p.index || at > last || e.GetTerm() != p.termOf(at) {
			return false
		}
	}
	p.window, p.windowBytes = entries, entriesBytes(entries)
	return true
}

// close gives the window up.
func (p *past) close() { p.window, p.windowBytes = nil, 0 }

// holds says whether the window has the entry at i.
func (p *past) holds(i uint64) bool {
	return len(p.window) > 0 && i >= p.window[0].GetIndex() && i < p.window[0].GetIndex()+uint64(len(p.window))
}

// read returns what the window has of [lo, hi), from lo on.
func (p *past) read(lo, hi uint64) []*raftpb.Entry {
	if !p.holds(lo) {
		return nil
	}
	from := p.window[lo-p.window[0].GetIndex():]
	return from[:min(uint64(len(from)), hi-lo)]
}
