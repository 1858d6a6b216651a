package replay

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"sluice/runtime/backup/archive/format"
)

// Target selects a point of a history. The zero value selects the newest.
type Target struct {
	Revision int64     // if positive, the entry that created this revision
	Time     time.Time // if not zero, the last entry committed by then
}

// goal is where a replay stops: at whichever of the two it reaches first.
type goal struct {
	revision int64
	index    uint64
}

var noGoal = goal{math.MaxInt64, math.MaxUint64}

func goalAt(index uint64) goal { return goal{math.MaxInt64, index} }

func (g goal) reachedBy(p format.Point) bool { return p.Revision >= g.revision || p.Index >= g.index }
func (g goal) passedBy(p format.Point) bool  { return p.Revision > g.revision || p.Index > g.index }

func describe(p format.Point) string {
	return fmt.Sprintf("revision %d (%s)", p.Revision, p.Stamp())
}

// ShortError reports a target time after the archive's last change, and after the time for which the cluster is known
// to have been idle. Later changes may not have been archived.
type ShortError struct {
	Last format.Point

	target, idleUntil time.Time
}

func (e *ShortError) Error() string {
	end, idle := e.Last.Time, ""
	if e.idleUntil.After(end) {
		end, idle = e.idleUntil, ", which was still current at "+format.Point{Time: e.idleUntil}.Stamp()
	}
	return fmt.Sprintf("the archive ends %v before that time, at %s%s; later changes may not have been archived. "+
		"For that state, leave out --to-time", e.target.Sub(end).Round(time.Millisecond), describe(e.Last), idle)
}

// brokenError is a problem with an object, and the last point that can be restored without it.
type brokenError struct {
	cause error
	last  format.Point // zero if there is none
}

func (e *brokenError) Unwrap() error { return e.cause }

func (e *brokenError) Error() string {
	if e.last.Index == 0 {
		return fmt.Sprintf("%v; there is no restorable point before it", e.cause)
	}
	return fmt.Sprintf("%v; the last restorable point before it is %s", e.cause, describe(e.last))
}

// lastBefore returns the last point below index that the chains of earlier bases reach.
func lastBefore(c *format.Catalog, index uint64) (last format.Point) {
	for _, chain := range c.Chains {
		if chain.Base.Index < index && chain.End().Index > last.Index {
			last = chain.End()
		}
	}
	return last
}

// search finds a way to a target. It lists only the segments around it, unless that way is broken.
type search struct {
	*history
	target   Target
	began    time.Time
	live     int64         // see RebuildBeside
	unusable []format.Base // found to be damaged
	damage   error         // the first damaged object
}

// usable reports whether a replay may start from base.
func (s *search) usable(base format.Base) bool {
	before := s.archive.source.BaseBefore
	return (before <= 0 || base.Revision < before) && !slices.Contains(s.unusable, base)
}

// window returns the bases between which the target and its chain should lie.
func (s *search) window() (first, last int) {
	t, m := s.target, s.moment()
	precedes := func(b format.Base) bool {
		return (t.Revision <= 0 || b.Revision <= t.Revision) && (t.Time.IsZero() || m.notAfter(b.Time))
	}
	first = s.lastBase(func(b format.Base) bool { return precedes(b) && s.usable(b) })
	last = s.lastBase(precedes)
	for later := 0; later < 2 && last < len(s.bases); { // a segment can run past the next base
		last++
		if last < len(s.bases) && (t.Time.IsZero() || m.plausible(s.bases[last].Time)) {
			later++
		}
	}
	if !t.Time.IsZero() { // the chain before shows a clock that was set back
		first--
	}
	return max(first, 0), last
}

// plan returns the base that leads to the target with the least to replay.
func (s *search) plan(ctx context.Context) (base int, g goal, err error) {
	g = goalAt(s.newest.Index)
	if t := s.target; t.Revision > 0 {
		g = goal{t.Revision, math.MaxUint64}
	} else if !t.Time.IsZero() {
		if g.index, err = s.resolve(ctx); err != nil {
			return 0, g, err
		}
	}
	var last format.Point // the furthest that a chain gets towards the target
	for i, chain := range slices.Backward(s.catalog.Chains) {
		switch end := chain.End(); {
		case g.passedBy(chain.Base.Point) || !s.usable(chain.Base):
		case g.reachedBy(end):
			return i, g, nil
		case end.Index > last.Index:
			last = end
		}
	}
	if last.Index >= s.newest.Index {
		return 0, g, fmt.Errorf("the archive ends earlier: its last restorable point is %s", describe(last))
	}
	return 0, g, s.unreachable(last)
}

// unreachable returns the error for a target that the chains leave at last, which is zero if none starts before it.
func (s *search) unreachable(last format.Point) error {
	switch first := s.bases[0]; {
	case last.Index != 0:
		return &brokenError{cmp.Or(s.damage, fmt.Errorf("the entry after %d is missing from the archive", last.Index)), last}
	case s.damage != nil:
		return &brokenError{cause: s.damage}
	case !s.usable(first):
		return fmt.Errorf("no base snapshot precedes --base-before: the first is at %s", describe(first.Point))
	default:
		return fmt.Errorf("the archive begins later: its first restorable point is %s", describe(first.Point))
	}
}

// skip notes a damaged base.
func (s *search) skip(base format.Base, damage error) {
	s.unusable, s.damage = append(s.unusable, base), cmp.Or(s.damage, damage)
	s.archive.progress(fmt.Sprintf("Skipping a base snapshot: %v", damage), 0, 0)
}
