package watchsend

import "google.golang.org/protobuf/encoding/protowire"

// Field numbers of WatchResponse.
const (
	fieldWatchID         = 2
	fieldCreated         = 3
	fieldCanceled        = 4
	fieldCompactRevision = 5
	fieldCancelReason    = 6
	fieldFragment        = 7
)

// responseHead is the part of a WatchResponse that comes before its events.
type responseHead struct {
	id                                     int64
	created, canceled, compacted, fragment bool
	reason                                 string
}

// parseHead decodes a head that the watch stage has encoded.
func parseHead(encoded []byte) (h responseHead) {
	for len(encoded) > 0 {
		num, typ, n := protowire.ConsumeField(encoded)
		if n < 0 {
			break
		}
		var v uint64
		if typ == protowire.VarintType {
			v, _ = protowire.ConsumeVarint(encoded[protowire.SizeTag(num):])
		} else if num == fieldCancelReason {
			h.reason, _ = protowire.ConsumeString(encoded[protowire.SizeTag(num):])
		}
		encoded = encoded[n:]
		switch num {
		case fieldWatchID:
			h.id = int64(v)
		case fieldCreated:
			h.created = v != 0
		case fieldCanceled:
			h.canceled = v != 0
		case fieldCompactRevision:
			h.compacted = v != 0
		case fieldFragment:
			h.fragment = v != 0
		}
	}
	return h
}

// control reports whether the response creates or cancels a watcher.
func (h responseHead) control() bool { return h.created || h.canceled }
