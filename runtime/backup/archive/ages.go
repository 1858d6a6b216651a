package archive

import (
	"slices"
	"time"

	"sluice/runtime/workers/announce"
)

// agesMax is about how many bases have their age recorded. The retention is longer by at most that fraction.
const agesMax = 16

// ages records how long bases have existed, in the time that members have run. Only monotonic clocks measure it, so it
// never exceeds the true time, whatever the wall clocks do. The slice is replaced, never modified.
type ages announce.Ages

// advance lets time pass. newest is the index of the newest base, or 0.
func (a *ages) advance(elapsed, keep time.Duration, newest uint64) {
	if keep == 0 {
		return
	}
	var last announce.BaseAge
	if n := len(a.Bases); n > 0 {
		last = a.Bases[n-1]
		if a.Running-last.At < keep { // an idle cluster has nothing to count or save
			a.Running += elapsed
		}
	}
	if newest > last.Index && (last.Index == 0 || a.Running-last.At >= keep/agesMax) {
		a.Bases = append(slices.Clip(a.Bases), announce.BaseAge{Index: newest, At: a.Running})
	}
	for len(a.Bases) > 1 && a.Running-a.Bases[1].At >= keep {
		a.Bases = a.Bases[1:]
	}
}

// expired returns the index of the newest base that is older than keep, or 0. No restore needs what precedes it.
func (a *ages) expired(keep time.Duration) uint64 {
	if keep == 0 || len(a.Bases) == 0 || a.Running-a.Bases[0].At < keep {
		return 0
	}
	return a.Bases[0].Index
}

// inherit takes over the record of a peer that has run for longer, so that replacing members does not stop pruning.
func (a *ages) inherit(peer *announce.Ages) {
	if peer != nil && peer.Running > a.Running+time.Minute {
		*a = ages(*peer)
	}
}
