package wal

import (
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// DamageError reports that a part of the log that had been synced is unreadable or missing.
type DamageError struct {
	Path   string // the segment
	Offset int64  // the end of its readable part
	Err    error  // the evidence
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("log segment %s is damaged at offset %d: %v", e.Path, e.Offset, e.Err)
}

func (e *DamageError) Unwrap() error { return e.Err }

// damaged reports damage at the decoder's position.
func (d *decoder) damaged(evidence error) error {
	return &DamageError{Path: d.path(), Offset: d.off, Err: evidence}
}

// checkSegmentEnd verifies that nothing follows the last record of a segment that has a successor. Such a segment was
// synced as a whole.
func (d *decoder) checkSegmentEnd() error {
	end, err := lastNonZero(d.segs[d.at].file, d.off, d.size)
	if err != nil {
		return fmt.Errorf("read segment %s: %w", d.path(), err)
	}
	if d.off == 0 || end > d.off {
		return d.damaged(errors.New("records are missing, and there is a later segment"))
	}
	return nil
}

var errRecordType = errors.New("the record's type does not match its content or position")

// checkType verifies the type of the n-th record of a segment, counted from 1. The checksum does not cover the type,
// and one flipped bit turns an entry into a hard state or the reverse.
func checkType(r record, n int) error {
	ok := true
	switch {
	case n == 1:
		ok = r.typ == recordCRC
	case n == 2:
		ok = r.typ == recordMetadata
	case r.typ == recordState:
		ok = !isEntry(r.data)
	case r.typ == recordEntry:
		ok = !isHardState(r.data)
	}
	if !ok {
		return errRecordType
	}
	return nil
}

// shape describes an encoded entry or hard state: the values of the varint fields 1 to 3, and whether more follows.
func shape(b []byte) (fields [3]uint64, more bool) {
	for i := range fields {
		if len(b) == 0 || b[0] != byte(protowire.EncodeTag(protowire.Number(i+1), protowire.VarintType)) {
			continue
		}
		v, n := protowire.ConsumeVarint(b[1:])
		if n < 0 {
			return [3]uint64{}, false // decoding reports it
		}
		fields[i], b = v, b[1+n:]
	}
	return fields, len(b) > 0
}

// isEntry reports whether b cannot be a hard state: it has a payload, or would be a vote without a term.
func isEntry(b []byte) bool {
	fields, more := shape(b)
	return more || fields[0] == 0 && fields[1] != 0
}

// isHardState reports whether b cannot be an entry: it would be a conf change without a payload.
func isHardState(b []byte) bool {
	fields, more := shape(b)
	return !more && fields[0] != 0
}

// remains summarizes the records that follow the readable part of the last segment.
type remains struct {
	synced int64 // the highest offset that a mark declares durable

	// severalBatches is set if an entry, a hard state and another record follow in this order. etcd syncs after such a
	// hard state. commit is the highest commit index among these hard states.
	severalBatches bool
	commit         uint64
}

// scanRemains looks for frames between the decoder's position and end. Lengths are unreliable after a hole, so it
// tries every aligned offset.
func (d *decoder) scanRemains(end int64) (remains, error) {
	var found remains
	var sawEntry bool
	var state HardState // the last one after an entry
	for off := d.off; off < end; off += frameBytes {
		b, err := d.bytes(off, int(min(peekBytes, d.size-off)))
		if err != nil {
			return found, err
		}
		r, ok := peekFrame(b)
		if !ok {
			continue
		}
		if !state.IsZero() {
			found.severalBatches, found.commit = true, max(found.commit, state.Commit)
		}
		if mark, ok := parseMark(r, position{d.segs[d.at].seq, off}); ok {
			found.synced = max(found.synced, mark.synced)
		}
		sawEntry = sawEntry || r.typ == recordEntry
		if r.typ == recordState && sawEntry {
			if s, err := decodeHardState(r.data); err == nil {
				state = s
			}
		}
	}
	return found, nil
}

// peekBytes is enough for the frame of a mark or a hard state.
const peekBytes = 64

// peekFrame reports whether b starts with a length word and a record header that agree. The record's data is cut off
// at the end of b, and its checksum is not verified.
func peekFrame(b []byte) (record, bool) {
	const crcAt = frameBytes + 3
	if len(b) < crcAt || b[frameBytes] != tagType || b[crcAt-1] != tagCRC {
		return record{}, false
	}
	_, n := protowire.ConsumeVarint(b[crcAt:])
	if n < 0 || crcAt+n == len(b) || b[crcAt+n] != tagData {
		return record{}, false
	}
	size, m := protowire.ConsumeVarint(b[crcAt+n+1:])
	dataAt := crcAt + n + 1 + m
	length, _ := splitLength(binary.LittleEndian.Uint64(b))
	if m < 0 || uint64(length) != uint64(dataAt-frameBytes)+size {
		return record{}, false
	}
	data := b[dataAt:]
	return record{typ: recordType(b[frameBytes+1]), data: data[:min(size, uint64(len(data)))]}, true
}
