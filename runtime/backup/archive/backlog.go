package archive

import (
	"cmp"
	"math/bits"
	"slices"
	"time"
)

const marksMax = 16384

// backlog is the groups of applied entries that are not known to be archived.
type backlog struct {
	marks     []mark // always has the newest one
	archived  uint64 // the end of the newest chain; 0 if none is known
	forgotten uint64 // the last change whose mark is gone

	clock clock
	// currentAt is when the member was last known to keep up with the leader. Entries that it applies much later may
	// have been committed at any time since. It is zero until the member is ready.
	currentAt time.Time
	calmAt    time.Time // when the catching up after an election or a pause is over
}

func (b *backlog) newest() mark  { return b.marks[len(b.marks)-1] }
func (b *backlog) pending() bool { return b.archived == 0 || b.newest().changed > b.archived }

// gap reports whether the entry after the archive's end may have reached this member only within a snapshot.
func (b *backlog) gap() bool {
	terms := b.newest().terms
	return b.archived != 0 && b.pending() && len(terms) > 0 && terms[0].Index > b.archived
}

// follow notes whether the member keeps up. paused says that it has not run for a while.
func (b *backlog) follow(in cluster, paused bool, election time.Duration) {
	switch {
	case !in.ready:
	case b.currentAt.IsZero():
		b.currentAt = in.now
	case in.leader == 0 || in.outOfTouch || paused:
		b.calmAt = in.now.Add(2 * election)
	case !in.behind && !in.now.Before(b.calmAt):
		b.currentAt = in.now
	}
}

// observe adds marks and stamps them. Entries that change nothing keep the time of the last change.
func (b *backlog) observe(marks []mark) {
	for _, m := range marks {
		n := len(b.marks)
		if n == 0 || m.changed != b.newest().changed {
			if m.began.Sub(b.currentAt) > 2*exactWithin {
				m.began = b.currentAt
			}
			m.stamp = b.clock.stamp(m.began, m.time)
		} else if last := b.newest(); m.bytes-last.bytesBefore < groupBytesMax {
			m.time, m.stamp, m.bytesBefore, b.marks = last.time, last.stamp, last.bytesBefore, b.marks[:n-1]
		} else {
			m.time, m.stamp = last.time, last.stamp
		}
		b.marks = append(b.marks, m)
	}
	if len(b.marks) > marksMax {
		b.thin()
	}
}

// thin cuts the backlog into equal steps of bytes and of time, and merges the groups within a step. Steps are powers of
// two, so repeated merges make no group longer than a step.
func (b *backlog) thin() {
	first, last := b.marks[0], b.newest()
	shift := func(span int64) int { return bits.Len64(uint64(span) / (marksMax / 4)) }
	byBytes, byTime := shift(last.bytes-first.bytes), shift(int64(last.time.Sub(first.time)))
	step := func(m mark) [2]int64 {
		return [2]int64{(m.bytes - first.bytes) >> byBytes, int64(m.time.Sub(first.time)) >> byTime}
	}
	kept := b.marks[:0]
	for i, m := range b.marks {
		if i == 0 || i == len(b.marks)-1 || step(m) != step(b.marks[i+1]) {
			kept = append(kept, m)
		} else if next := &b.marks[i+1].stamp; m.stamp.earliest.Before(next.earliest) {
			next.earliest = m.stamp.earliest
		}
	}
	b.marks = kept
}

// marksAfter returns the marks above index.
func (b *backlog) marksAfter(index uint64) []mark {
	i, _ := slices.BinarySearchFunc(b.marks, index+1, func(m mark, i uint64) int { return cmp.Compare(m.index, i) })
	return b.marks[i:]
}

func (b *backlog) setArchived(index uint64) {
	b.archived = index
	if n := len(b.marks) - max(len(b.marksAfter(index)), 1); n > 0 {
		b.forgotten = b.marks[n-1].changed
		b.marks = slices.Delete(b.marks, 0, n)
	}
}

// groups returns the groups of a segment that follows the entry from: the first, and about bytesMax more. end is the
// time of that entry in the archive.
func (b *backlog) groups(from uint64, end time.Time, bytesMax int64) []mark {
	marks := b.marksAfter(from)
	if len(marks) > 1 && marks[0].changed <= from && marks[1].changed > from {
		marks = marks[1:] // a group without changes would only blur the time of the next change
	}
	if n := slices.IndexFunc(marks, func(m mark) bool { return m.bytes-marks[0].bytes > bytesMax }); n > 0 {
		marks = marks[:n]
	}
	marks = withoutLastLogins(slices.Clone(marks), from)
	if first := &marks[0]; first.changed <= from {
		first.stamp.earliest = first.stamp.time
	} else if b.forgotten > from { // they are uploaded a second time
		first.stamp.earliest = time.Time{}
	}
	for i := range marks {
		marks[i].stamp = marks[i].stamp.after(end)
	}
	return marks
}

// withoutLastLogins leaves the logins at the end of a segment to the next one, unless it has nothing else. A member of
// a release up to 0.10.0 compares the archive's last entry with its log, and a redacted login would make it start a new
// history.
func withoutLastLogins(marks []mark, from uint64) []mark {
	last := marks[len(marks)-1]
	end := last.index - last.logins
	if end <= from {
		return marks
	}
	n := slices.IndexFunc(marks, func(m mark) bool { return m.index >= end })
	marks[n].index, marks[n].logins = end, 0
	return marks[:n+1]
}

// lag returns the age of the oldest change that is not archived.
func (b *backlog) lag(now time.Time) time.Duration {
	for _, m := range b.marks {
		if b.archived == 0 || m.changed > b.archived {
			return now.Sub(m.time)
		}
	}
	return 0
}
