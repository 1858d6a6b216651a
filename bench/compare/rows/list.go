package rows

import (
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/encoding/protowire"

	"sluice/bench/compare"
	"sluice/bench/load/lean"
	"sluice/stages/wire"
)

// The two ways to list.
const unary, stream = "unary", "stream"

// firstKeys returns the request for the first n keys.
func firstKeys(n int) wire.RangeRequest {
	return wire.RangeRequest{Key: appendKey(nil, 0), RangeEnd: appendKey(nil, n)}
}

// repeated makes every call the same range.
func repeated(method string, q wire.RangeRequest) func(int) lean.Load {
	return func(int) lean.Load {
		return lean.Load{Next: func(_ int, _ time.Time, dst []byte) (string, []byte) { return method, q.Append(dst) }}
	}
}

// ranges repeats one range and checks how many keys the answers have in all. A connection has one call at a time.
func (s settings) ranges(name, op, method string, q wire.RangeRequest, keys int) calls {
	return calls{settings: s, name: name, op: op, leanCalls: func(int) lean.Load {
		l := &lister{method: method, msg: q.Append(nil), want: keys, seen: keys}
		return lean.Load{Next: l.next, Answer: l.answer}
	}}
}

// list reads the first n keys, whose values have the given size.
func (s settings) list(n int, size, way string) calls {
	method := map[string]string{unary: methodRange, stream: methodRangeStream}[way]
	c := s.ranges("LIST "+thousands(n)+" x "+size+", "+way, "list", method, firstKeys(n), n)
	c.stockCall = func(c client) {
		if way == unary {
			c.get(key(0), clientv3.WithRange(key(n)))
			return
		}
		chunks, err := c.GetStream(c.t, key(0), clientv3.WithRange(key(n)))
		c.t.Check(err)
		for chunk := range chunks {
			c.t.Check(chunk.Err())
		}
	}
	return c
}

// lister is one reader with one call at a time.
type lister struct {
	method string
	msg    []byte
	want   int   // keys of an answer
	seen   int   // keys of the answer so far
	wrong  error // about an answer whose end only the next call shows
}

func (l *lister) next(_ int, _ time.Time, dst []byte) (string, []byte) {
	if l.seen != l.want {
		l.wrong = fmt.Errorf("an answer had %d keys, want %d", l.seen, l.want)
	}
	l.seen = 0
	return l.method, append(dst, l.msg...)
}

// answer counts the keys of a message: its fields of number 2.
func (l *lister) answer(_ int, msg []byte) error {
	if l.wrong != nil {
		return l.wrong
	}
	count := func(field protowire.Number, _ uint64, _ []byte) error {
		if field == 2 {
			l.seen++
		}
		return nil
	}
	if l.method == methodRange {
		return fields(msg, count)
	}
	return fields(msg, func(field protowire.Number, _ uint64, b []byte) error {
		if field != 1 {
			return nil
		}
		return fields(b, count)
	})
}

// pages reads pages 2, 3, ... at the revision of the first, as a client that lists in pages does, and
// begins again after the last.
func pages(keys, limit int) lean.Load {
	q, at := firstKeys(keys), 0
	q.Limit = int64(limit)
	return lean.Load{Next: func(_ int, _ time.Time, dst []byte) (string, []byte) {
		if at >= keys {
			at, q.Revision = 0, 0
		}
		q.Key, at = appendKey(q.Key[:0], at), at+limit
		return methodRange, q.Append(dst)
	}, Answer: func(_ int, msg []byte) (err error) {
		if q.Revision == 0 {
			q.Revision, err = dig(msg, 1, 3)
		}
		return err
	}}
}

// W7: ranges.
func lists(s settings) []cell { return slices.Concat(largeValues(s), manyKeys(s)) }

func largeValues(s settings) []cell {
	some, all := s.size(10_000), s.keys()
	list := func(n int, way string) calls { return s.list(n, "1 KB", way) }
	firstPage := func(name string, limit int) calls {
		q := firstKeys(all)
		q.Limit = int64(min(all, limit))
		return s.ranges("first page of "+name+" of "+thousands(all), "page", methodRange, q, int(q.Limit))
	}
	bare, count := firstKeys(some), firstKeys(all)
	bare.KeysOnly, count.CountOnly = true, true
	paged := calls{
		settings: s, name: "pages of 500 at the first one's revision, 1000 puts/s beside", op: "page",
		leanCalls: func(int) lean.Load { return pages(all, 500) },
	}
	return on(member(filled(all, 1024)),
		list(s.size(1000), unary).lean(1, 1),
		list(some, unary).lean(1, 1, CPU),
		list(some, stream).lean(1, 1, CPU),
		list(some, unary).lean(8, 8, CPU).long(),
		list(some, unary).stock(1, 1, CPU),
		list(some, unary).stock(8, 8).long(),
		list(some, stream).stock(1, 1, CPU).long(),
		s.ranges("LIST "+thousands(some)+" keys only", "list", methodRange, bare, some).lean(1, 1),
		list(all, unary).lean(1, 1).long(),
		list(all, stream).lean(1, 1).long(),
		firstPage("500", 500).lean(1, 1, CPU),
		firstPage("10k", 10_000).lean(1, 1).long(),
		paged.lean(1, 1, CPU).after(keyCalls{first: all, keys: 1000, valueBytes: 1024}.steady(1, 1000).beside),
		s.ranges("count only, "+thousands(all), "count", methodRange, count, 0).lean(1, 1, CPU))
}

func manyKeys(s settings) []cell {
	n := s.size(300_000)
	streamed, whole := s.list(n, "256 B", stream), s.list(n, "256 B", unary)
	return slices.Concat(
		on(member(filled(n, 256)), streamed.lean(1, 1, CPU), whole.lean(1, 1, CPU)),
		on(newMember(filled(n, 256)), streamed.first(), whole.first()))
}

// first makes one call to a member that has just been filled: memory that an earlier list has left
// behind would hide what this one takes.
func (c calls) first() cell {
	once := traffic{leanCalls: c.leanCalls, conns: 1, inFlight: 1, calls: 1}
	return newCell(c.name+", the first after a start, lean client", c.op, once.measure, Extra).slow().
		after(func(t *compare.Trial) { t.Sleep(settle) })
}
