package watch

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/wire"
)

// ReasonOvertaken is the reason of a cancellation that takes the place of a response or of its remaining fragments.
const ReasonOvertaken = "etcdserver: a compaction has removed the previous values of a large response"

// overtaken has the encoded IDs of the watchers that a stream's sender has cancelled; see lazyResponse. The stage does
// not know of that, so the sender drops their responses until the client cancels them too.
type overtaken map[string]bool

// drops reports whether the client must not get the response with this head. It must see all heads, in order.
func (o overtaken) drops(head []byte) bool {
	id, rest := "", head
	if field, _, n := protowire.ConsumeField(head); field == fieldWatchID {
		id, rest = string(head[:n]), head[n:]
	}
	if bytes.Equal(rest, wire.AppendBoolField(nil, fieldCanceled, true)) {
		delete(o, id)
	}
	field, _, _ := protowire.ConsumeTag(rest)
	return o[id] && field != fieldCreated
}

// filter removes the dropped responses from m, without modifying its shared slices.
func (o overtaken) filter(m *Message) {
	eventBytes, heads := 0, len(m.Heads)
	for _, events := range m.Events {
		eventBytes += len(events)
	}
	m.Heads = slices.DeleteFunc(slices.Clone(m.Heads), func(head []byte) bool {
		dropped := o.drops(head)
		if dropped {
			m.Bytes -= len(head) + eventBytes
		}
		return dropped
	})
	m.Count = m.Count / heads * len(m.Heads)
}
