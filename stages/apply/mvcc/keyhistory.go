package mvcc

import (
	"iter"
	"runtime/debug"
	"slices"
	"sort"

	"sluice/stages/apply/backend"
	"sluice/stages/wire"
)

// lookupSteps is the cost of fetching one record by its revision, in steps. A step is about the cost of one record in
// a sequential scan.
const lookupSteps = 8

// HistoryOf is History for the keys in the given ranges, each spelled as key and range end in a request. It finds the
// changes in the index, so its cost does not depend on how much other keys have changed.
//
// It returns false without calling fn when the caller should scan instead: if the search takes more steps than stepsMax
// or than there are revisions, or if from is not above the compaction revision, whose deletions the index may lack.
func (v *View) HistoryOf(
	ranges iter.Seq2[[]byte, []byte], from, to int64, stepsMax int, fn func(ev *wire.Event) bool,
) (done bool, err error) {
	defer backend.Catch(v.reader, &err, debug.SetPanicOnFault(true))
	if v.ended || from <= max(v.compactRev, 0) {
		return false, nil
	}
	to = min(to, v.rev)
	search := changeSearch{from: from, to: to, steps: min(int64(stepsMax), to-from+1)}
	for key, end := range ranges {
		search.steps -= lookupSteps
		v.tree.walk(spanOf(key, end), ascending, search.unchanged, search.part)
		if search.steps < 0 {
			return false, nil
		}
	}
	changes := search.found
	slices.SortFunc(changes, func(a, b found) int { return a.revision().compare(b.revision()) })
	changes = slices.CompactFunc(changes, func(a, b found) bool { return a.record == b.record }) // ranges may overlap
	var ev wire.Event
	for i := range changes {
		f := &changes[i]
		value, kv := v.fetchChange(f)
		ev = storedEvent(f.revision(), &kv, value)
		if !fn(&ev) {
			break
		}
	}
	return true, nil
}

// fetchChange reads the record of f. A deletion needs only its key, which the index has.
func (st *state) fetchChange(f *found) ([]byte, wire.KeyValue) {
	if f.deleted() {
		return nil, wire.KeyValue{Key: f.key()}
	}
	var kv wire.KeyValue
	value, _ := st.fetch(f.key(), f.record, f.entry()) // as after History, the caller checks the events that it uses
	st.abort(kv.Decode(value))
	return value, kv
}

// changeSearch collects the records with a main revision in [from, to] until its steps are used up.
type changeSearch struct {
	from, to int64
	steps    int64 // remaining; negative if the search is incomplete
	found    []found
}

// unchanged reports whether a page or subtree has no change to find.
func (s *changeSearch) unchanged(sum *summary) bool {
	if sum.highest >= s.from {
		return false
	}
	s.steps--
	return true
}

func (s *changeSearch) part(p part) bool {
	s.steps--
	if p.page.sum.highest < s.from {
		return s.steps >= 0
	}
	for i := p.lo; i < p.hi && s.steps >= 0; i++ {
		s.steps--
		past := p.page.past(i)
		first := sort.Search(len(past), func(n int) bool { return past[n].main >= s.from })
		for n := first; n < len(past) && past[n].main <= s.to && s.steps >= 0; n++ {
			s.add(found{page: p.page, i: i, record: past[n]})
		}
		if e := p.page.entry(i); s.from <= e.main && e.main <= s.to {
			s.add(found{page: p.page, i: i, record: e.record(), newest: true})
		}
	}
	return s.steps >= 0
}

func (s *changeSearch) add(f found) {
	s.steps -= lookupSteps
	s.found = append(s.found, f)
}
