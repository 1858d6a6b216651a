package format

import (
	"encoding/binary"
	"errors"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// Manifest is the content of a base's object, as JSON.
type Manifest struct {
	Parts       int    `json:"parts"`
	Bytes       int64  `json:"bytes"`       // of the database, which is the parts' contents in order
	Member      string `json:"member"`      // the uploader's ID, in hexadecimal
	LeaseTTLMin int64  `json:"leaseTTLMin"` // in seconds; applying a grant depends on it
	Labelled    bool   `json:"labelled"`    // tells a lost label from none; older releases leave it out
}

// Group is entries that were applied together.
type Group struct {
	Entries  []*raftpb.Entry
	Revision int64 // after the last entry
	Time     time.Time
	Doubt    Doubt // spans only Time if that is exact
}

// recordGroupEnd is the type of the record that ends a group. Lower types are those of Raft entries.
const recordGroupEnd = 0xff

var errMalformed = errors.New("is damaged: its entries do not match its name")

// AppendEntry appends the record of e to a segment's content.
func AppendEntry(content []byte, e *raftpb.Entry) []byte {
	content = binary.AppendUvarint(append(content, byte(e.GetType())), e.GetTerm())
	return append(binary.AppendUvarint(content, uint64(len(e.Data))), e.Data...)
}

// AppendGroupEnd appends the record that ends a group.
func AppendGroupEnd(content []byte, revision int64, applied time.Time) []byte {
	content = binary.AppendUvarint(append(content, recordGroupEnd), uint64(revision))
	return binary.AppendUvarint(content, uint64(applied.UnixMicro()))
}

// Groups decodes c, the content of s. The entries alias it. Errors continue a sentence about the object.
func (s Segment) Groups(c Content) (groups []Group, err error) {
	content := c.Data
	var entries []*raftpb.Entry
	var last *raftpb.Entry
	for index := s.From.Index + 1; len(content) > 0; {
		kind := content[0]
		first, n := binary.Uvarint(content[1:])
		second, m := binary.Uvarint(content[1+max(n, 0):])
		if n <= 0 || m <= 0 {
			return nil, errMalformed
		}
		content = content[1+n+m:]
		switch {
		case kind == recordGroupEnd && len(entries) > 0:
			at := time.UnixMicro(int64(second)).UTC()
			groups = append(groups, Group{entries, int64(first), at, c.DoubtAt(index-1, at)})
			entries = nil
		case kind != recordGroupEnd && second <= uint64(len(content)):
			last = wire.NewEntry(raftpb.EntryType(kind), first, index, content[:second:second])
			entries, content, index = append(entries, last), content[second:], index+1
		default:
			return nil, errMalformed
		}
	}
	if last == nil || len(entries) > 0 || PositionOf(last) != s.Position {
		return nil, errMalformed
	}
	return groups, nil
}
