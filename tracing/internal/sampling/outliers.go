package sampling

import (
	"cmp"
	"slices"
	"sort"
	"sync"
	"time"

	"sluice/internal/periodic"
)

// candidateAgeMax bounds how long a request competes with later ones. Its timestamps do not last for ever.
const candidateAgeMax = int64(2 * time.Second)

// recentSpan is how much older than the newest request a recent one may be. Selections happen on ticks, so the newest
// request of a periodic load would always come from the same phase. The span covers two ticks.
const recentSpan = int64(2 * periodic.Step)

// Outliers selects the slowest requests at a limited rate, whatever their order of arrival. Failed and successful
// requests take turns, so that a flood of one kind cannot hide the other. It is safe for concurrent use.
type Outliers[T any] struct {
	rate *Rate

	mu    sync.Mutex        // guards the fields below
	kinds [2][]candidate[T] // failed and successful, each with the slowest first
	turn  int
}

type candidate[T any] struct {
	item        *T
	took, added int64
}

// NewOutliers returns a selection of perSecond requests a second. As many of each kind can wait.
func NewOutliers[T any](perSecond, now int64) *Outliers[T] {
	return &Outliers[T]{rate: NewRate(perSecond, now)}
}

// Offer adds a request. It returns the one that has lost its place, which may be item itself, or nil.
func (o *Outliers[T]) Offer(item *T, failed bool, took, now int64) (rejected *T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	list := &o.kinds[1]
	if failed {
		list = &o.kinds[0]
	}
	at := sort.Search(len(*list), func(i int) bool { return (*list)[i].took < took })
	*list = slices.Insert(*list, at, candidate[T]{item, took, now})
	if last := len(*list) - 1; int64(last) >= o.rate.PerSecond.Load() {
		rejected = (*list)[last].item
		*list = slices.Delete(*list, last, last+1)
	}
	return rejected
}

// Select removes as many requests as the rate allows, up to room. It rejects those that have waited too long, or all
// others if final is set. A final selection represents those others, so it includes one of the newest waiting requests
// of each kind. Otherwise, a lasting cause could seem to have ended.
func (o *Outliers[T]) Select(now int64, room int, final bool) (selected, rejected []*T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if final {
		for _, list := range o.kinds {
			moveRecentFirst(list)
		}
	}
	for len(selected) < room && len(o.kinds[0])+len(o.kinds[1]) > 0 && o.rate.Take(now, 1) {
		if len(o.kinds[1-o.turn]) > 0 {
			o.turn = 1 - o.turn
		}
		selected = append(selected, o.kinds[o.turn][0].item)
		o.kinds[o.turn] = slices.Delete(o.kinds[o.turn], 0, 1)
	}
	for i := range o.kinds {
		o.kinds[i] = slices.DeleteFunc(o.kinds[i], func(c candidate[T]) bool {
			expired := final || now-c.added > candidateAgeMax
			if expired {
				rejected = append(rejected, c.item)
			}
			return expired
		})
	}
	return selected, rejected
}

// moveRecentFirst moves the slowest recent request to the front.
func moveRecentFirst[T any](list []candidate[T]) {
	if len(list) == 0 {
		return
	}
	newest := slices.MaxFunc(list, func(a, b candidate[T]) int { return cmp.Compare(a.added, b.added) })
	recent := slices.IndexFunc(list, func(c candidate[T]) bool { return newest.added-c.added < recentSpan })
	for i := recent; i > 0; i-- {
		list[i-1], list[i] = list[i], list[i-1]
	}
}

// Empty reports whether no request waits.
func (o *Outliers[T]) Empty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.kinds[0])+len(o.kinds[1]) == 0
}
