package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/runtime/backup/archive/format"
)

const (
	// disorderMax is how far times may be out of order, as when the uploader changes, without contradicting each other.
	disorderMax = 2 * time.Second
	// tolerance is the widest doubt around the target for which a restore takes the earlier point.
	tolerance = 2 * time.Second
	// segmentsBackMax bounds the segments that are read for it. They are at least a second apart.
	segmentsBackMax = 3
	// absurd is how far a time must lie in the future, or before its history, to count as no time at all.
	absurd = 24 * time.Hour
)

// moment is a target time, and the span of the times that are worth comparing with it.
type moment struct{ target, first, last time.Time }

func (h *history) momentOf(target time.Time) moment {
	m := moment{target: target, last: time.Now().Add(absurd)}
	if target.Add(absurd).After(m.last) {
		m.last = target.Add(absurd)
	}
	if !h.Began.After(target) {
		m.first = h.Began.Add(-absurd)
	}
	return m
}

func (s *search) moment() moment { return s.momentOf(s.target.Time) }

func (m moment) plausible(t time.Time) bool { return !t.Before(m.first) && !t.After(m.last) }
func (m moment) notAfter(t time.Time) bool  { return m.plausible(t) && !t.After(m.target) }
func (m moment) late(t time.Time) bool      { return m.plausible(t) && t.Sub(m.target) > disorderMax }

// timed is a point and the bounds of its time.
type timed struct {
	format.Point
	doubt format.Doubt
}

// uncertainError is a target time that the archive cannot place.
func uncertainError(cause string, from, to format.Point) error {
	return fmt.Errorf("the archive cannot tell the state at that time, because %s: it lies between %s and %s. "+
		"Choose a revision with sluice history --from, and pass it as --to-revision; that leaves out leases and users "+
		"that followed it", cause, describe(from), describe(to))
}

const (
	outOfOrder = "a clock was wrong and the times are out of order"
	inexact    = "the times around it are not exact, as after a restart or a step of the clock"
)

// resolve returns the last entry that was committed by the target time. It needs a change that certainly came by then,
// directly followed by one that came later or has a small doubt, and no time that contradicts them.
func (s *search) resolve(ctx context.Context) (index uint64, err error) {
	m := s.moment()
	for {
		i := s.lastBase(func(b format.Base) bool { return m.notAfter(b.Time) && !slices.Contains(s.unusable, b) })
		if i < 0 {
			return 0, s.unreachable(format.Point{})
		}
		last, err := s.checkOrder(m, i)
		if err != nil {
			return 0, err
		}
		points, err := s.around(ctx, m, s.catalog.Chains[i], last)
		if _, damaged := errors.AsType[*objectError](err); damaged {
			continue
		} else if err != nil {
			return 0, err
		}
		cut, err := s.cut(m, points)
		if short, ok := errors.AsType[*ShortError](err); ok {
			return short.Last.Index, s.afterEnd(ctx, short)
		}
		if err == nil && last.Revision > cut.Revision && m.target.Sub(last.Time) > disorderMax { // on another branch
			return 0, uncertainError(inexact, cut, last.Point)
		}
		return cut.Index, err
	}
}

// checkOrder fails if the names show a time after the target, and then one before it. base is the last base before it.
// It returns the last segment before the target on any branch, or the point of the base.
func (s *search) checkOrder(m moment, base int) (format.Segment, error) {
	last := format.Segment{Point: s.bases[base].Point}
	before, late := format.Point{}, format.Point{}
	for _, name := range s.segments {
		segment, ok := format.ParseSegment(name)
		switch {
		case !ok:
		case m.notAfter(segment.Time) && segment.Index >= last.Index:
			last = segment
		case m.late(segment.Time) && late.Index == 0:
			late = segment.Point
		}
		if ok && late.Index == 0 {
			before = segment.Point
		}
	}
	if i := slices.IndexFunc(s.bases[:base], func(b format.Base) bool { return m.late(b.Time) }); i >= 0 {
		return last, uncertainError(outOfOrder, s.bases[max(i-1, 0)].Point, last.Point)
	}
	if late.Index != 0 && late.Index < last.Index {
		earlier := s.lastBase(func(b format.Base) bool { return b.Index < late.Index })
		return last, uncertainError(outOfOrder, cmp.Or(before, s.bases[max(earlier, 0)].Point), last.Point)
	}
	return last, nil
}

// neighbours returns a chain's segments, and the place of the first that follows the target. If last is further than
// the chain's own last segment before the target, its branch has finer times and is returned instead.
func (s *search) neighbours(m moment, chain format.Chain, last format.Segment) (segments []format.Segment, next int) {
	segments = slices.Collect(chain.Segments())
	next = len(segments)
	for next > 0 && !m.notAfter(segments[next-1].Time) {
		next--
	}
	if last.Index <= chain.Base.Index || next > 0 && last.Index <= segments[next-1].Index {
		return segments, next
	}
	for _, name := range s.segments {
		if after, ok := format.ParseSegment(name); ok && after.From == last.Position {
			return []format.Segment{last, after}, 1
		}
	}
	return segments, next
}

// around returns the points of a chain around the target: from the tolerance before it to the end of the next segment.
// It excludes an object that is damaged, and returns that error.
func (s *search) around(
	ctx context.Context, m moment, chain format.Chain, last format.Segment,
) (points []timed, err error) {
	a := s.archive
	segments, next := s.neighbours(m, chain, last)
	first := next - 1
	for first >= 0 && next-first <= segmentsBackMax && m.target.Sub(segments[first].Time) < tolerance {
		first--
	}
	if base := chain.Base; next == 0 || first < 0 && segments[0].From.Index <= base.Index {
		content, err := a.decode(a.fetch(ctx, s.basePath(base)))
		if _, damaged := errors.AsType[*objectError](err); damaged {
			s.skip(base, err)
		}
		if err != nil {
			return nil, err
		}
		points = append(points, timed{base.Point, content.DoubtAt(base.Index, base.Time)})
	}
	for _, segment := range segments[max(first, 0):min(next+1, len(segments))] {
		groups, err := a.groups(segment, a.fetch(ctx, s.segmentPath(segment)))
		if _, damaged := errors.AsType[*objectError](err); damaged {
			s.damage = cmp.Or(s.damage, err)
			s.exclude(segment)
		}
		if err != nil {
			return nil, err
		}
		for _, g := range groups {
			p := format.Point{Position: format.PositionOf(g.Entries[len(g.Entries)-1]), Revision: g.Revision, Time: g.Time}
			p.ApplyVersion = segment.ApplyVersion
			if p.Index > chain.Base.Index {
				points = append(points, timed{p, g.Doubt})
			}
		}
	}
	return points, nil
}

// cut returns the last of points that precedes the target. One of them has a time that is not after it.
func (s *search) cut(m moment, points []timed) (none format.Point, err error) {
	i := len(points) - 1
	for !m.notAfter(points[i].Time) {
		i--
	}
	before, last := points[i], points[len(points)-1]
	if late := slices.IndexFunc(points[:i], func(p timed) bool { return m.late(p.doubt.Earliest) }); late >= 0 {
		return none, uncertainError(outOfOrder, points[max(late-1, 0)].Point, before.Point)
	}
	certain := !before.doubt.Latest.After(m.target)
	switch {
	case certain && i+1 == len(points) && before.Time.Equal(m.target):
		return before.Point, nil
	case i+1 == len(points) && last.Index < s.newest.Index:
		return none, s.unreachable(last.Point)
	case i+1 == len(points) && certain:
		return none, &ShortError{Last: last.Point, target: m.target}
	}
	for j := i; j >= 0; j-- {
		if points[j].doubt.Latest.After(m.target) {
			continue
		}
		after, d := points[j+1], points[j+1].doubt
		if m.plausible(after.Time) && (d.Earliest.After(m.target) || d.Latest.Sub(d.Earliest) <= tolerance) {
			return points[j].Point, nil
		}
		break
	}
	if certain {
		return none, uncertainError(inexact, before.Point, points[i+1].Point)
	}
	return none, uncertainError(inexact, points[max(i-1, 0)].Point, points[min(i+1, len(points)-1)].Point)
}
