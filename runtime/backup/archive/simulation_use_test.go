package archive

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"sluice/runtime/backup/archive/replay"
)

// The checks of property 6: the archive is not only safe, but useful.

// faultMargin is how far from a fault a time must be met.
const faultMargin = 15 * time.Second

// span is the duration of a fault.
type span struct{ from, to time.Time }

var namedPoint = regexp.MustCompile(`(?:restorable point(?: before it)? is|before that time, at) revision (\d+)`)

// checkNamedPoint restores the point that a refusal offers. In an archive with losses, it may lead to a further one.
func (w *world) checkNamedPoint(refusal error) {
	match := namedPoint.FindStringSubmatch(refusal.Error())
	if match == nil {
		return
	}
	revision, err := strconv.ParseInt(match[1], 10, 64)
	must(w.t, err)
	synctest.Wait()
	_, err = w.rebuild(w.source(true), replay.Target{Revision: revision})
	if err != nil && !w.lossy && revision >= w.main.at(time.Now().Add(-w.keep)).revision {
		w.t.Fatalf("property 2: %q names a point that gives %v", refusal, err)
	}
	w.tally.named.Add(1)
}

// checkUse checks a healthy archive that has lost nothing.
func (w *world) checkUse() {
	if w.lossy {
		return
	}
	w.advance(time.Minute) // a request of the last fault may still hang
	synctest.Wait()
	s := w.source(true)
	histories, err := s.List(w.t.Context())
	must(w.t, err)
	ranges, first := histories[0].Ranges, w.firstBase(s.History)
	from := slices.MaxFunc([]time.Time{time.Now().Add(-w.keep), first.Add(timeTolerance)}, time.Time.Compare)
	if len(ranges) != 1 || ranges[0].First.Revision > w.main.at(from).revision {
		w.t.Fatalf("property 6: the archive has %+v, want all from revision %d", ranges, w.main.at(from).revision)
	}
	for range 3 {
		at := from.Add(time.Duration(w.random.Int64N(int64(time.Since(from) - faultMargin))))
		w.wantMet(s, replay.Target{Revision: w.main.at(at).revision})
		if !w.clockWasWrong && !slices.ContainsFunc(w.faults, func(f span) bool {
			return at.After(f.from.Add(-faultMargin)) && at.Before(f.to.Add(faultMargin))
		}) {
			w.wantMet(s, replay.Target{Time: at})
		}
	}
	if !w.clockWasWrong { // this time usually follows the last change
		w.wantMet(s, replay.Target{Time: time.Now().Add(-faultMargin)})
	}
	w.checkPruning(s.History)
}

func (w *world) wantMet(s replay.Source, target replay.Target) {
	if err := w.checkTarget(s, target); err != nil {
		w.t.Fatalf("property 6: %+v is refused: %v", target, err)
	}
	w.tally.demanded.Add(1)
}

// firstBase returns when a history got its first base.
func (w *world) firstBase(history string) time.Time {
	w.bucket.mu.Lock()
	defer w.bucket.mu.Unlock()
	return w.bucket.firstBases[history]
}

// checkPruning checks that only one base is much older than the retention. Time does not count during a fault.
func (w *world) checkPruning(history string) {
	limit := w.keep + w.keep/8 + 2*surveyInterval
	for _, f := range w.faults {
		limit += f.to.Sub(f.from)
	}
	w.bucket.mu.Lock()
	defer w.bucket.mu.Unlock()
	old := map[uint64]bool{}
	for name, o := range w.bucket.objects {
		if strings.HasPrefix(name, history) && o.base.Index != 0 && time.Since(o.at) > limit {
			old[o.base.Index] = true
		}
	}
	if len(old) > 1 {
		w.t.Fatalf("property 6: the bases at the entries %v are older than %v", old, limit)
	}
}
