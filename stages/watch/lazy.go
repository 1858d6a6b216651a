package watch

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/wire"
)

// pieceBytes is the size of a piece of a lazy response, unless one event is larger. Each stream holds one piece
// outside the budget.
const pieceBytes = 32 << 10

// laziness marks the events that become a lazyResponse.
type laziness struct {
	lazy       bool
	wholeBytes int32 // of the events with their previous values, if they are sent in pieces; 0 for fragments
}

// lazyResponse is the unsent part of an oversized revision. It is queued without previous values, and the stream's
// sender adds them to one fragment or piece at a time. Nothing may come in between, so the outbox waits meanwhile.
type lazyResponse struct {
	Message
	offset int // of the next event in Events[0]
}

// fragment returns the next fragment.
func (l *lazyResponse) fragment(views Views) (Message, error) {
	r, err := l.next(views, shareBytesMin)
	m := l.Message
	if len(l.Events) > 0 {
		m.Heads = [][]byte{wire.AppendBoolField(slices.Clip(m.Heads[0]), fieldFragment, true)}
	}
	m.Events, m.Count, m.Bytes = r.events, r.count, len(m.Heads[0])+r.bytes
	return m, err
}

// whole returns the response as one message, whose events were measured at size bytes.
func (l *lazyResponse) whole(views Views, size int) Message {
	m := l.Message
	m.Events, m.Bytes = nil, len(m.Heads[0])+size
	m.Pieces = func(write func([]byte) error) error {
		for len(l.Events) > 0 {
			r, err := l.next(views, pieceBytes)
			if err != nil {
				return err
			}
			if size -= r.bytes; r.count == 0 || size < 0 || size == 1 { // the store is damaged
				return fmt.Errorf("the events of revision %d have changed their size", l.First)
			}
			piece := r.events[0]
			if len(r.events) > 1 { // each write costs a system call
				piece = slices.Concat(r.events...)
			}
			if err := write(piece); err != nil {
				return err
			}
		}
		return pad(size, write)
	}
	return m
}

// pad writes n bytes, which must not be 1, in place of previous values that were compacted after the length of the
// response was sent. They repeat the field "fragment: false", which a protobuf decoder accepts and does not keep.
func pad(n int, write func([]byte) error) error {
	tag := byte(protowire.EncodeTag(fieldFragment, protowire.VarintType))
	if n%2 == 1 {
		if err := write([]byte{tag, 0x80, 0}); err != nil { // zero as a varint of two bytes
			return err
		}
		n -= 3
	}
	fields := bytes.Repeat([]byte{tag, 0}, min(n, pieceBytes)/2)
	for ; n > 0; n -= len(fields) {
		if err := write(fields[:min(n, len(fields))]); err != nil {
			return err
		}
	}
	return nil
}

// next removes the next events. As in etcd, they lack the previous values if those have been compacted by now.
func (l *lazyResponse) next(views Views, bytesMax int) (r response, err error) {
	v := views.Acquire()
	defer v.Release()
	if l.First <= v.CompactRevision() {
		return l.cut(v, bytesMax), nil
	}
	// Get cannot report a closed or damaged store, but a History around it does.
	err = v.History(l.First, l.First, func(*wire.Event) bool {
		r = l.cut(v, bytesMax)
		return false
	})
	return r, err
}

// cut removes one event, or as many as fit bytesMax.
func (l *lazyResponse) cut(v HistoryView, bytesMax int) response {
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
		if ev.Prev = previous(v, &ev); r.count > 0 && r.bytes+wire.EventSize(&ev, true) > bytesMax {
			break
		}
		r.append(enc.field(&ev, true))
		if _, _, n := protowire.ConsumeField(rest); n < len(rest) {
			l.offset += n
		} else {
			l.Events, l.offset = l.Events[1:], 0
		}
	}
	return r
}
