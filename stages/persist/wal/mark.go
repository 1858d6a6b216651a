package wal

import (
	"encoding/binary"
	"hash/crc32"

	"google.golang.org/protobuf/encoding/protowire"
)

// syncMark is the first record of each write when Config.TrackSyncs is set. A mark found after a hole tells whether
// the hole had been synced. It is stored as the data of a crc record: etcd accepts such a record anywhere and ignores
// its data.
type syncMark struct {
	synced int64 // the segment was durable up to this offset before the write began
	end    int64 // where the write ends
}

const (
	pairBytes      = 20 // two integers and their checksum
	markFrameBytes = 40
)

// position is a byte offset in the segment with sequence number seq.
type position struct {
	seq    uint64
	offset int64
}

// seed ties a mark's checksum to its position, so that a copy of a log inside a stored value has no valid marks.
func (p position) seed() uint32 { return uint32(p.seq)*0x9e3779b1 + uint32(p.offset) }

// putPair encodes two integers and their checksum into b[:pairBytes].
func putPair(b []byte, first, second uint64, seed uint32) {
	binary.LittleEndian.PutUint64(b, first)
	binary.LittleEndian.PutUint64(b[8:], second)
	binary.LittleEndian.PutUint32(b[16:], crc32.Update(seed, castagnoli, b[:16]))
}

// parsePair is the inverse of putPair.
func parsePair(b []byte, seed uint32) (first, second uint64, ok bool) {
	if len(b) != pairBytes || binary.LittleEndian.Uint32(b[16:]) != crc32.Update(seed, castagnoli, b[:16]) {
		return 0, 0, false
	}
	return binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:]), true
}

// parseMark decodes the record at a position as a mark. A mark with a bad checksum is not an error: a power loss can
// tear it, and it holds no raft state.
func parseMark(r record, at position) (syncMark, bool) {
	if r.typ != recordCRC {
		return syncMark{}, false
	}
	synced, end, ok := parsePair(r.data, at.seed())
	return syncMark{synced: int64(synced), end: int64(end)}, ok
}

// reserveMark starts an empty buffer with a blank mark, which fillMark completes.
func (w *WAL) reserveMark() {
	if !w.trackSyncs || len(w.enc.buf) > 0 {
		return
	}
	b := append(w.enc.begin(pairBytes)[:frameBytes], tagType, byte(recordCRC), tagCRC)
	b = append(protowire.AppendVarint(b, uint64(w.enc.crc)), tagData, pairBytes)
	w.markAt = len(b)
	w.enc.close(0, b[:len(b)+pairBytes])
}

// fillMark completes the mark of the buffer that is about to be written, and reports whether there is one.
func (w *WAL) fillMark() bool {
	if w.markAt == 0 {
		return false
	}
	at := w.end()
	putPair(w.enc.buf[w.markAt:], uint64(w.durable.offset), uint64(at.offset)+uint64(len(w.enc.buf)), at.seed())
	w.markAt = 0
	return true
}

// end returns the position after the last byte written.
func (w *WAL) end() position { return position{w.segs[len(w.segs)-1].seq, w.tail} }
