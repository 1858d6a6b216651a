package watch

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/wire"
)

// lazyResponse is the unsent part of an oversized revision. It is queued without previous values, and the stream's
// sender adds them to one fragment at a time. Clients allow nothing between fragments, so the outbox waits meanwhile.
type lazyResponse struct {
	Message
	offset int // of the next event in Events[0]
}

// next returns the next fragment. As in etcd, it lacks the previous values if they have been compacted by now.
func (l *lazyResponse) next(views Views) (m Message, err error) {
	v := views.Acquire()
	defer v.Release()
	if l.First <= v.CompactRevision() {
		return l.cut(v), nil
	}
	// Get cannot report a closed or damaged store, but a History around it does.
	err = v.History(l.First, l.First, func(*wire.Event) bool {
		m = l.cut(v)
		return false
	})
	return m, err
}

// cut removes one event, or as many as fit the smallest share of the budget.
func (l *lazyResponse) cut(v HistoryView) Message {
	enc := encoder{slabBytes: slabBytesScan}
	var r response
	for len(l.Events) > 0 {
		rest := l.Events[0][l.offset:]
		ev := decodeEvent(rest)
		var kv wire.KeyValue
		if err := kv.Decode(ev.KV); err != nil {
			panic(fmt.Sprintf("watch: queued event at revision %d: %v", l.First, err))
		}
		ev.Key, ev.Rev = kv.Key, l.First
		if ev.Prev = previous(v, &ev); r.count > 0 && r.bytes+wire.EventSize(&ev, true) > shareBytesMin {
			break
		}
		r.append(enc.field(&ev, true))
		if _, _, n := protowire.ConsumeField(rest); n < len(rest) {
			l.offset += n
		} else {
			l.Events, l.offset = l.Events[1:], 0
		}
	}
	m := l.Message
	if len(l.Events) > 0 {
		m.Heads = [][]byte{wire.AppendBoolField(slices.Clip(m.Heads[0]), fieldFragment, true)}
	}
	m.Events, m.Count, m.Bytes = r.events, r.count, len(m.Heads[0])+r.bytes
	return m
}
