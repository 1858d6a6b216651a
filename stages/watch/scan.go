package watch

import (
	"fmt"

	"sluice/stages/courtesy"
	"sluice/stages/wire"
)

// scan carries out one job: a plain function of the job and of the view that it takes. It reads from the
// job's start until its end, its share of events, or the share of bytes of all or of one of its cohorts is
// reached, at the end of a revision.
func scan(j *job, views Views, pace *courtesy.Pace) (*result, error) {
	s := newScanner(j, pace)
	if j.window {
		return s.entries(), nil
	}
	v := views.Acquire()
	defer v.Release()
	return s.history(v, j.to, j.prevBytesMax)
}

// scanner is one scan in progress.
type scanner struct {
	job     *job
	pace    *courtesy.Pace
	spans   index[*[]*cohort]
	matched []*[]*cohort
	encoder encoder
	entry   entry // of the event at hand: cohorts take its bytes only
	events  int   // looked at
	bytes   int   // collected, each event once
	most    int   // collected by one cohort
	prev    int64 // bytes of the previous values that were read
	last    int64
}

func newScanner(j *job, pace *courtesy.Pace) *scanner {
	s := &scanner{job: j, pace: pace, encoder: encoder{slabBytes: slabBytesScan}}
	for _, co := range j.cohorts {
		co.found = collector{class: co.class, compact: j.compact, bytes: j.chunkBytes}
		s.add(co)
	}
	return s
}

func (s *scanner) add(co *cohort) {
	list, ok := s.spans.get(co.span)
	if !ok {
		list = new([]*cohort)
		s.spans.put(co.span, list)
	}
	*list = append(*list, co)
}

// entries reads the part of the window that the job brought along.
func (s *scanner) entries() *result {
	r := &result{job: s.job, upTo: s.job.upTo}
	for _, e := range s.job.entries {
		if e.rev != s.last && s.enough() {
			r.upTo = s.last
			break
		}
		s.last = e.rev
		s.look()
		s.matched = s.spans.match(e.key, s.matched[:0])
		s.collect(e)
	}
	s.finish()
	return r
}

// history reads a view up to revision to. A view is published before its events are sent, so it is never behind the
// job. If the previous values exceed prevBytesMax, and that is not 0, it starts again; see rescan.
func (s *scanner) history(v HistoryView, to, prevBytesMax int64) (*result, error) {
	j := s.job
	if v.Revision() < j.to {
		return nil, fmt.Errorf("view is at revision %d, but the watch stage is at %d", v.Revision(), j.to)
	}
	r := &result{job: j, upTo: to, compact: v.CompactRevision()}
	large := false
	err := s.changes(v, max(j.from, r.compact), to, func(ev *wire.Event) bool {
		if ev.Rev != s.last && s.enough() {
			r.upTo = s.last
			return false
		}
		s.last = ev.Rev
		s.look()
		s.matched = s.spans.match(ev.Key, s.matched[:0])
		if len(s.matched) > 0 {
			s.check(v, ev)
			s.read(v, ev)
		}
		large = prevBytesMax > 0 && s.prev > prevBytesMax
		return !large
	})
	if large && err == nil {
		return s.rescan(v, s.last)
	}
	s.finish()
	return r, err
}

// changes calls fn for the events of the revisions in [from, to]. It may skip events that no cohort wants.
func (s *scanner) changes(v HistoryView, from, to int64, fn func(ev *wire.Event) bool) error {
	if indexed, ok := v.(indexedView); ok {
		if done, err := indexed.HistoryOf(s.ranges, from, to, s.job.eventsMax, fn); done || err != nil {
			return err
		}
	}
	return v.History(from, to, fn)
}

// ranges yields the key and range end of each cohort.
func (s *scanner) ranges(yield func(key, end []byte) bool) {
	for _, co := range s.job.cohorts {
		end := co.span.end
		if co.span.kind == open {
			end = "\x00"
		}
		if !yield([]byte(co.span.key), []byte(end)) {
			return
		}
	}
}

// yieldEvents is how many events are looked at, a tenth of a millisecond, before others are let in.
const yieldEvents = 128

// look counts an event. Requests come before catching up.
func (s *scanner) look() {
	s.events++
	if s.events%yieldEvents == 0 {
		s.pace.GiveWay()
	}
}

// enough says whether the scan may end before the next revision.
func (s *scanner) enough() bool {
	j := s.job
	return s.events >= j.eventsMax || s.most >= j.chunkBytes || s.bytes >= j.chunkBytes*scanChunks
}

const reasonDamaged = "etcdserver: the value of revision %d is damaged on this member"

// check marks the cohorts that would get ev if its value is damaged.
func (s *scanner) check(v HistoryView, ev *wire.Event) {
	checked, ok := v.(checkedView)
	if !ok || ev.Type != wire.EventPut || checked.CheckValue(ev.Key, ev.Rev, ev.KV) == nil {
		return
	}
	for _, list := range s.matched {
		for _, co := range *list {
			if co.wants(ev) {
				co.failed, co.reason = ev.Rev, reasonDamaged
			}
		}
	}
}

// read encodes an event of a view, with its previous value if a cohort wants that.
func (s *scanner) read(v HistoryView, ev *wire.Event) {
	var want forms
	for _, list := range s.matched {
		for _, co := range *list {
			switch {
			case !co.wants(ev):
			case co.class&withPrev != 0:
				want.full = true
			default:
				want.plain = true
			}
		}
	}
	if want == (forms{}) {
		return
	}
	if want.full {
		ev.Prev, ev.PrevUnknown = previous(v, ev), false
		s.prev += int64(len(ev.Prev))
	}
	s.encoder.encodeInto(&s.entry, ev, want)
	s.collect(&s.entry)
}

// previous returns the value that ev replaced: none for a put that created its key, and none when the
// revision before is compacted.
func previous(v HistoryView, ev *wire.Event) []byte {
	if ev.Rev-1 < v.CompactRevision() {
		return nil
	}
	if ev.Type == wire.EventPut {
		var kv wire.KeyValue
		if err := kv.Decode(ev.KV); err != nil {
			panic(fmt.Sprintf("watch: record at revision %d: %v", ev.Rev, err))
		}
		if kv.CreateRevision == kv.ModRevision {
			return nil
		}
	}
	prev, ok := v.Get(ev.Key, ev.Rev-1)
	if !ok {
		return nil
	}
	return prev
}

// collect hands e to all matched cohorts that stand at or before it.
func (s *scanner) collect(e *entry) {
	counted := false
	for _, list := range s.matched {
		for _, co := range *list {
			if co.next > e.rev {
				continue
			}
			if !co.found.add(e) {
				panic(fmt.Sprintf("watch: no previous value at %d for a cohort at %d", e.rev, co.next))
			}
			s.most = max(s.most, co.found.total)
			if !counted {
				counted = true
				s.bytes += max(len(e.one[0]), len(e.full[0]))
			}
		}
	}
}

func (s *scanner) finish() {
	for _, co := range s.job.cohorts {
		co.found.finish()
		for i := range co.found.out {
			co.found.out[i].laziness = co.laziness
		}
	}
}
