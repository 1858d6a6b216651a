package deterministic

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/replicate"
)

// durableLog is the synced content of a member's WAL. It is decoded from the bytes that reach the disk, without the
// wal package, so the checks do not depend on the member's own idea of what is durable.
type durableLog struct {
	term, vote, commit uint64
	base               uint64   // index of the newest snapshot
	terms              []uint64 // of the entries after base
}

func recoveredLog(b replicate.Boot) durableLog {
	l := durableLog{
		term: b.HardState.GetTerm(), vote: b.HardState.GetVote(), commit: b.HardState.GetCommit(), base: b.Index,
	}
	for _, e := range b.Entries {
		l.terms = append(l.terms, e.GetTerm())
	}
	return l
}

func (l *durableLog) last() uint64 { return l.base + uint64(len(l.terms)) }

func (l *durableLog) has(index, term uint64) bool {
	return index <= l.base || index <= l.last() && l.terms[index-l.base-1] == term
}

// The record types of etcd's WAL format.
const (
	recordEntry    = 2
	recordState    = 3
	recordSnapshot = 5
)

// append applies whole WAL frames.
func (l *durableLog) append(frames []byte) {
	for len(frames) > 0 {
		size := binary.LittleEndian.Uint32(frames)
		record, data := fields(frames[8 : 8+size])
		frames = frames[8+(size+7)&^7:]
		switch record[1] {
		case recordEntry:
			entry, _ := fields(data)
			l.terms = append(l.terms[:entry[3]-l.base-1], entry[2])
		case recordState:
			state, _ := fields(data)
			l.term, l.vote, l.commit = state[1], state[2], state[3]
		case recordSnapshot:
			snapshot, _ := fields(data)
			l.snapshot(snapshot[1], snapshot[2])
		}
	}
}

func (l *durableLog) snapshot(index, term uint64) {
	switch {
	case index <= l.base:
	case l.has(index, term):
		l.base, l.terms = index, l.terms[index-l.base:]
	default:
		l.base, l.terms = index, nil
	}
}

// fields returns a protobuf message's varints by field number, and its last length-delimited field.
func fields(b []byte) (varints [4]uint64, data []byte) {
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		b = b[n:]
		if kind == protowire.VarintType {
			varints[number], n = protowire.ConsumeVarint(b)
		} else {
			data, n = protowire.ConsumeBytes(b)
		}
		b = b[n:]
	}
	return varints, data
}
