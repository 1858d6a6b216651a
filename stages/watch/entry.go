package watch

import (
	"bytes"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice/stages/wire"
)

// fieldEvents is the field number of WatchResponse.events.
const fieldEvents = 11

// entry is one event as it goes out, encoded once for all watchers. It is immutable.
type entry struct {
	rev  int64
	typ  wire.EventType
	key  []byte    // part of one or full
	one  [1][]byte // a complete field of WatchResponse, without prev_kv; nil when nobody wanted that: see form
	full [1][]byte // with prev_kv; the same bytes as one when there was no previous value; nil when unknown
}

// form returns the event as a watcher wants it, as a slice of one that may be shared. Nil: the previous value
// is not at hand.
func (e *entry) form(prev bool) [][]byte {
	if prev {
		if e.full[0] == nil {
			return nil
		}
		return e.full[:]
	}
	if e.one[0] == nil {
		return [][]byte{e.derive()}
	}
	return e.one[:]
}

// derive cuts prev_kv, the last field, off the full form.
func (e *entry) derive() []byte {
	ev := decodeEvent(e.full[0])
	n := wire.EventSize(&ev, false)
	b := wire.AppendBytesHead(make([]byte, 0, wire.SizeBytesField(fieldEvents, n)), fieldEvents, n)
	return wire.AppendEvent(b, &ev, false)
}

// decodeEvent returns the Type and KV of the first event in encoded.
func decodeEvent(encoded []byte) wire.Event {
	_, _, n := protowire.ConsumeTag(encoded)
	body, _ := protowire.ConsumeBytes(encoded[n:])
	ev := wire.Event{Type: wire.EventPut}
	for len(body) > 0 {
		num, typ, n := protowire.ConsumeTag(body)
		size := protowire.ConsumeFieldValue(num, typ, body[n:])
		switch num {
		case 1: // the type of a put is not encoded
			ev.Type = wire.EventDelete
		case 2:
			ev.KV, _ = protowire.ConsumeBytes(body[n:])
		}
		body = body[n+size:]
	}
	return ev
}

// size is what the entry costs in memory, roughly.
func (e *entry) size() int64 {
	n := int64(entryOverhead + len(e.one[0]))
	if len(e.full[0]) > len(e.one[0]) {
		n += int64(len(e.full[0]))
	}
	return n
}

func (e *entry) wanted(c class) bool { return c.wants(e.typ) }

func (c class) wants(typ wire.EventType) bool {
	if typ == wire.EventDelete {
		return c&noDelete == 0
	}
	return c&noPut == 0
}

const (
	entryOverhead = 128
	// slabBytes is the piece of memory that small events are encoded into. It stays alive as long as one of its
	// events waits in an outbox, so it is small.
	slabBytes = 4096
	// slabBytesScan is that of a scan, whose events wait together: what stands in a row leaves in one piece.
	slabBytesScan = 64 << 10
	// slabGrowth is the factor by which slabs grow to their full size. The first holds one event, which is all that
	// many scans find.
	slabGrowth = 4
)

// encoder makes entries. It copies everything that it keeps.
type encoder struct {
	slab      []byte
	slabBytes int // 0: slabBytes
}

// forms says which encodings of an event somebody wants.
type forms struct{ plain, full bool }

func (c *encoder) encode(ev *wire.Event, want forms) *entry {
	e := new(entry)
	c.encodeInto(e, ev, want)
	return e
}

// encodeInto makes e the entry of ev: for who keeps its bytes, but not the entry.
func (c *encoder) encodeInto(e *entry, ev *wire.Event, want forms) {
	*e = entry{rev: ev.Rev, typ: ev.Type}
	known := !ev.PrevUnknown
	if !want.full || !known || ev.Prev == nil {
		want.plain = true
	}
	if want.plain {
		e.one[0] = c.field(ev, false)
	}
	switch {
	case known && ev.Prev == nil:
		e.full[0] = e.one[0]
	case known && want.full:
		e.full[0] = c.field(ev, true)
	}
	e.key = keyWithin(e, ev.Key)
}

// keyWithin finds an event's key in its encoded form, so that no copy of it has to be kept.
func keyWithin(e *entry, key []byte) []byte {
	form := e.one[0]
	if form == nil {
		form = e.full[0]
	}
	i := bytes.Index(form, key)
	if i < 0 {
		panic(fmt.Sprintf("watch: event at revision %d without its key of %d bytes", e.rev, len(key)))
	}
	return form[i : i+len(key)]
}

func (c *encoder) field(ev *wire.Event, prev bool) []byte {
	n := wire.EventSize(ev, prev)
	b := c.take(wire.SizeBytesField(fieldEvents, n))
	b = wire.AppendBytesHead(b, fieldEvents, n)
	return wire.AppendEvent(b, ev, prev)
}

// take returns an empty slice with room for n bytes, and whatever comes next in the slab behind it.
func (c *encoder) take(n int) []byte {
	size := c.slabBytes
	if size == 0 {
		size = slabBytes
	}
	if n > size/4 {
		return make([]byte, 0, n)
	}
	if n > cap(c.slab)-len(c.slab) {
		c.slab = make([]byte, 0, min(size, max(n, slabGrowth*cap(c.slab))))
	}
	at := len(c.slab)
	c.slab = c.slab[:at+n]
	return c.slab[at:at]
}

// response is the events of one WatchResponse of one class.
type response struct {
	events      [][]byte // one or more in each piece
	count       int      // of events
	bytes       int
	first, last int64 // the revisions of its events
	revs        int
	paidBy      *Stream  // the last one that was charged for it
	separated   [][]byte // see separate
	laziness
}

// collector gathers the responses of watchers that want the same and stand at the same revision.
type collector struct {
	class   class
	compact int64 // previous values of revisions up to here are compacted: absent, whether at hand or not
	bytes   int   // at most about so many per response, but never less than a revision
	total   int   // bytes of all responses
	out     []response
	current response
}

// revsMax is how many revisions one catch-up response covers at most (contract/client-api.md 7.4).
const revsMax = 1000

// add appends e, whose key matches. False: its previous value is not at hand.
func (k *collector) add(e *entry) bool {
	if !e.wanted(k.class) {
		return true
	}
	form := e.form(k.class&withPrev != 0 && e.rev > k.compact)
	if form == nil {
		return false
	}
	c := &k.current
	if c.last != e.rev {
		if c.revs == revsMax || c.revs > 0 && c.bytes >= k.bytes {
			k.out = append(k.out, *c)
			*c = response{}
		}
		if c.revs == 0 {
			c.first = e.rev
		}
		c.revs++
		c.last = e.rev
	}
	c.append(form[0])
	k.total += len(form[0])
	return true
}

// append adds an event. Events that follow one another in memory become one piece: nobody has to handle them one
// by one any more.
func (r *response) append(ev []byte) {
	r.count++
	r.bytes += len(ev)
	if n := len(r.events) - 1; n >= 0 {
		if last := r.events[n]; len(last) < cap(last) && &last[:len(last)+1][len(last)] == &ev[0] {
			r.events[n] = last[:len(last)+len(ev)]
			return
		}
	}
	r.events = append(r.events, ev)
}

// separate returns the events of a response one by one. All its watchers share the result.
func separate(r *response) [][]byte {
	if r.separated != nil {
		return r.separated
	}
	evs := make([][]byte, 0, r.count)
	for _, piece := range r.events {
		for len(piece) > 0 {
			_, _, n := protowire.ConsumeField(piece)
			evs = append(evs, piece[:n:n])
			piece = piece[n:]
		}
	}
	r.separated = evs
	return evs
}

// finish completes out.
func (k *collector) finish() {
	if k.current.revs > 0 {
		k.out = append(k.out, k.current)
		k.current = response{}
	}
}
