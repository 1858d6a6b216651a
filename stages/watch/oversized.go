package watch

import (
	"math"

	"sluice/stages/wire"
)

// One small request can delete more data than the member has memory. A revision is oversized if its events, with the
// previous values that a scan's cohorts want, take nearly the whole memory limit. Anything smaller is read from one
// view, so that no compaction can remove previous values halfway through.

const (
	// responseSixteenths is the part of the memory limit, less the program's own memory, that the largest response has.
	responseSixteenths = 7
	// slackDivisor gives the part of that limit which is left for the allocator's rounding and the other owners.
	slackDivisor = 8
	// portionDivisor gives the part of that limit which a scan reads without measuring first, and which it reads of an
	// oversized revision.
	portionDivisor = 16

	reasonOversized = "etcdserver: the events of revision %d exceed this member's memory limit; watch with fragment"
)

// rescan repeats a scan that has stopped at rev because of the size of the previous values.
func (s *scanner) rescan(v HistoryView, rev int64) (*result, error) {
	j := s.job
	sizes, total, err := s.measure(v, rev)
	if err != nil {
		return nil, err
	}
	switch {
	case total <= j.memoryBytes-j.memoryBytes/slackDivisor && rev != j.oversized:
	case rev > j.from:
		rev-- // deliver the earlier revisions first
	default:
		j.oversized = rev
		j.divide(sizes)
	}
	return newScanner(j, s.pace).history(v, rev, 0)
}

// measure returns the memory that rev takes for each cohort that wants previous values, and for all of them together.
func (s *scanner) measure(v HistoryView, rev int64) (sizes map[*cohort]int64, total int64, err error) {
	sizes = make(map[*cohort]int64)
	err = v.History(rev, rev, func(ev *wire.Event) bool {
		s.look()
		var size int64
		s.matched = s.spans.match(ev.Key, s.matched[:0])
		for _, list := range s.matched {
			for _, co := range *list {
				if co.class&withPrev == 0 || !co.wants(ev) {
					continue
				}
				if size == 0 {
					size = int64(entryOverhead + len(ev.KV) + len(previous(v, ev)))
				}
				sizes[co] += size
			}
		}
		total += size
		return true
	})
	return sizes, total, err
}

// divide decides how each cohort gets the oversized revision. Those that need it in one response take turns.
func (j *job) divide(sizes map[*cohort]int64) {
	var taken int64
	for _, co := range j.cohorts {
		switch size := sizes[co]; {
		case size == 0:
		case co.fragment:
			co.class, co.lazy = co.class&^withPrev, true
		case size > j.memoryBytes:
			co.class, co.failed, co.reason = noPut|noDelete, j.oversized, reasonOversized
		case taken > 0 && taken+size > j.memoryBytes/portionDivisor:
			co.next = math.MaxInt64 // left to a later scan
		default:
			taken += size
		}
	}
}
