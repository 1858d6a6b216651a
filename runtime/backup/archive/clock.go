package archive

import (
	"time"

	"sluice/runtime/backup/archive/format"
)

const (
	// exactWithin is the largest uncertainty of a time that counts as exact. A smaller change of the clock is no step.
	exactWithin = time.Second
	// settleAfter is how long the wall clock must run without a step to be believed.
	settleAfter = 10 * time.Minute
)

// stamp is when changes were committed, by the wall clock.
type stamp struct {
	time, earliest, latest time.Time
	// unchecked says that the time rests on the clock's setting at the start, which nothing has confirmed yet.
	unchecked bool
}

// doubt returns the bounds of a stamp that is not exact.
func (s stamp) doubt(index uint64) (d format.Doubt, ok bool) {
	return format.Doubt{Index: index, Earliest: s.earliest, Latest: s.latest}, s.latest.Sub(s.earliest) > exactWithin
}

// after returns the stamp for changes that follow the time end. A clock that starts behind the archive, as in 1970,
// says nothing about them.
func (s stamp) after(end time.Time) stamp {
	if s.unchecked && end.Sub(s.time) > 2*exactWithin {
		s.time, s.latest = end, format.Never
	}
	return s
}

// clock turns monotonic times into stamps. After a step of the wall clock, nobody knows whether the old or the new
// setting is right. Stamps span both until the clock has returned or settled.
type clock struct {
	start, wallAtStart time.Time

	// Offsets of the wall clock from its setting at the start.
	offset    time.Duration // at the last reading
	believed  time.Duration
	low, high time.Duration

	since            time.Time // the start or the last step
	stepped, settled bool
}

// read takes a reading of the wall clock at the monotonic time now.
func (k *clock) read(now, wall time.Time) {
	if k.start.IsZero() {
		k.start, k.wallAtStart, k.since = now, wall, now
	}
	offset := wall.Sub(k.wallAtStart) - now.Sub(k.start)
	if (offset - k.offset).Abs() > exactWithin {
		k.since, k.stepped = now, true
	}
	k.offset, k.low, k.high = offset, min(k.low, offset), max(k.high, offset)
	returned := (k.stepped || k.settled) && (offset-k.believed).Abs() <= exactWithin
	if returned || now.Sub(k.since) >= settleAfter {
		k.settled, k.believed, k.low, k.high = true, offset, offset, offset
	}
}

// stamp returns the stamp of changes from first to last. first is zero if it is unknown.
func (k *clock) stamp(first, last time.Time) stamp {
	wall := func(t time.Time, offset time.Duration) time.Time { return k.wallAtStart.Add(t.Sub(k.start) + offset) }
	s := stamp{time: wall(last, k.believed), latest: wall(last, k.high), unchecked: !k.settled && !k.stepped}
	if !k.settled { // the step probably corrects the start, and readers must see that the times are out of order
		s.time = wall(last, k.offset)
	}
	if !first.IsZero() {
		s.earliest = wall(first, k.low)
	}
	return s
}
