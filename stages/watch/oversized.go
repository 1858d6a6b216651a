package watch

import (
	"math"
	"slices"

	"sluice/stages/wire"
)

// One small request can delete more data than the member has memory. A revision is oversized if its previous values
// do not fit beside the events that are unsent already. It is then queued without them; see lazyResponse. A smaller
// one is read from one view, so its watchers share the bytes, and a later compaction cannot remove any.

// wholeBytesMax is the largest gRPC message, less room for the fields before the events.
const wholeBytesMax = math.MaxInt32 - 1<<10

const reasonOversized = "etcdserver: the events of revision %d exceed this member's memory limit; watch with fragment"

// prevBytesMax returns how many bytes of previous values the next scan may hold, or 0 for any number.
func (c *core) prevBytesMax() int64 {
	if c.responseBytesMax == 0 {
		return 0
	}
	return max(c.responseBytesMax-c.budget.used.Load(), int64(c.chunk())*scanChunks)
}

// large reports whether r alone exceeds the budget for unsent events.
func (c *core) large(r *response) bool {
	return c.budget.bytesMax > 0 && int64(r.bytes) > c.budget.bytesMax
}

// rescan repeats a scan that has stopped at rev because of the size of the previous values.
func (s *scanner) rescan(v HistoryView, rev int64) (*result, error) {
	j := s.job
	if rev > j.from {
		return newScanner(j, s.pace).history(v, rev-1, 0) // deliver the earlier revisions first
	}
	s = newScanner(j, s.pace) // drops the events that were collected, which take memory
	sizes, union, err := s.measure(v, rev)
	if err != nil {
		return nil, err
	}
	j.takeTurns(rev, j.divide(sizes), union)
	return newScanner(j, s.pace).history(v, rev, 0)
}

// eventSizes is the exact size of some encoded events, and that of the largest.
type eventSizes struct{ total, largest int64 }

// measure returns the sizes of the events of rev for each cohort that wants previous values, and for all together.
func (s *scanner) measure(v HistoryView, rev int64) (sizes map[*cohort]eventSizes, union int64, err error) {
	sizes = make(map[*cohort]eventSizes)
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
					ev.Prev = previous(v, ev)
					size = int64(wire.SizeBytesField(fieldEvents, wire.EventSize(ev, true)))
				}
				sizes[co] = eventSizes{sizes[co].total + size, max(sizes[co].largest, size)}
			}
		}
		union += size
		return true
	})
	return sizes, union, err
}

// divide marks the cohorts that get the oversized revision lazily, and returns those that need it in memory.
func (j *job) divide(sizes map[*cohort]eventSizes) map[*cohort]eventSizes {
	whole := make(map[*cohort]eventSizes)
	for co, size := range sizes {
		// Each lazy watcher holds its own copy of one event, so many of them need more than one shared response.
		switch shared := co.watchers > 1 && size.total <= min(co.watchers*size.largest, j.responseBytesMax); {
		case !shared && co.division == inFragments:
			co.class, co.lazy = co.class&^withPrev, true
		case !shared && co.division == inPieces && size.total <= wholeBytesMax:
			co.class, co.lazy, co.wholeBytes = co.class&^withPrev, true, int32(size.total)
		default:
			whole[co] = size
		}
	}
	return whole
}

// takeTurns decides which of the cohorts that need rev in memory get it now, later or never. They share the events,
// which together have at most union bytes.
func (j *job) takeTurns(rev int64, whole map[*cohort]eventSizes, union int64) {
	bytesMax := min(max(j.spareBytes(), j.responseBytesMax), wholeBytesMax)
	large := func(co *cohort) bool { return whole[co].total > j.responseBytesMax }
	if union <= bytesMax && slices.ContainsFunc(j.cohorts, large) { // turns would save little
		return
	}
	var taken int64
	for _, co := range j.cohorts {
		switch size := whole[co].total; {
		case size == 0:
		case taken > 0 && taken+size > j.prevBytesMax:
			co.next = math.MaxInt64 // left to a later scan
		case size > bytesMax:
			co.class, co.failed, co.reason = noPut|noDelete, rev, reasonOversized
		default:
			taken += size
		}
	}
}

// division is how a watcher can get an oversized revision without the member holding all of it.
type division uint8

const (
	undivided   division = iota // it cannot, or wants no previous values
	inFragments                 // as several responses
	inPieces                    // as one response, which the transport writes piece by piece
)

func (w *watcher) division() division {
	switch {
	case w.class&withPrev == 0:
	case w.fragment:
		return inFragments
	case w.st.pieces:
		return inPieces
	}
	return undivided
}
