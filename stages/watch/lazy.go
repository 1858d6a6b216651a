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
	wholeBytes int32    // of the events with their previous values, if they are sent in pieces; 0 for fragments
	watcher    *watcher // set once they are queued
}

func (l laziness) of(w *watcher) laziness {
	if l.lazy {
		l.watcher = w
	}
	return l
}

// lazyResponse is the unsent part of an oversized revision. It is queued without previous values, and the stream's
// sender adds them to one fragment or piece at a time. Nothing may come in between, so the outbox waits meanwhile.
//
// If a compaction removes those values first, the response ends with the watcher's cancellation.
type lazyResponse struct {
	Message
	watcher *watcher // only the fields that never change may be read
	offset  int      // of the next event in Events[0]
}

// fragment returns the next fragment.
func (l *lazyResponse) fragment() (Message, error) {
	r, compact, err := l.next(l.watcher.fragmentBytes(shareBytesMin))
	if compact > 0 {
		return l.cancel(compact, ReasonOvertaken), nil
	}
	m := l.Message
	if len(l.Events) > 0 {
		m.Heads = [][]byte{wire.AppendBoolField(slices.Clip(m.Heads[0]), fieldFragment, true)}
	}
	m.Events, m.Count, m.Bytes = r.events, r.count, len(m.Heads[0])+r.bytes
	return m, err
}

// whole returns the response as one message, whose events were measured at size bytes.
func (l *lazyResponse) whole(size int) (Message, error) {
	r, compact, err := l.next(pieceBytes)
	if compact > 0 {
		return l.cancel(compact, ReasonOvertaken), nil
	}
	m := l.Message
	m.Events, m.Bytes = nil, len(m.Heads[0])+size
	m.Pieces = func(write func([]byte) error) (err error) {
		for {
			size -= r.bytes
			if r.count == 0 || size < 0 || size == 1 { // the store is damaged
				return fmt.Errorf("the events of revision %d have changed their size", l.First)
			}
			piece := r.events[0]
			if len(r.events) > 1 { // each write costs a system call
				piece = slices.Concat(r.events...)
			}
			if err := write(piece); err != nil {
				return err
			}
			if len(l.Events) == 0 {
				return pad(size, write)
			}
			if r, compact, err = l.next(pieceBytes); err != nil {
				return err
			}
			if compact > 0 { // without a reason, these fields are shorter than any event
				r.append(l.cancel(compact, "").Heads[0][len(l.watcher.head[0]):])
			}
		}
	}
	return m, err
}

// cancel drops the remaining events, and returns the message that tells the client of the compaction.
func (l *lazyResponse) cancel(compact int64, reason string) Message {
	st := l.watcher.st
	st.stage.cfg.Metrics.Overtaken.Add(1)
	if st.overtaken == nil {
		st.overtaken = overtaken{}
	}
	l.Events, st.overtaken[string(l.watcher.head[0])] = nil, true
	head := wire.AppendBytesField(compactedMessage(l.watcher, compact).Heads[0], fieldCancelReason, []byte(reason))
	return Message{Heads: [][]byte{head}, Bytes: len(head)}
}

// pad writes n bytes, which must not be 1, in place of events that were dropped after the length of the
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

// next removes the next events, or returns the revision of a compaction that has taken their previous values.
func (l *lazyResponse) next(bytesMax int) (r response, compact int64, err error) {
	v := l.watcher.st.stage.cfg.Views.Acquire()
	defer v.Release()
	if l.First <= v.CompactRevision() {
		return r, v.CompactRevision(), nil
	}
	// Get cannot report a closed or damaged store, but a History around it does.
	err = v.History(l.First, l.First, func(*wire.Event) bool {
		r = l.cut(v, bytesMax)
		return false
	})
	return r, 0, err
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
		ev.Prev = previous(v, &ev)
		if r.count > 0 && r.bytes+wire.EventSize(&ev, true) > bytesMax {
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
