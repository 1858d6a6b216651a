package replay

import (
	"fmt"
	"slices"
	"time"

	"sluice/runtime/internal/recovery/archive/format"
)

// Target selects a point of a history. The zero value selects the newest.
type Target struct {
	Revision int64     // if positive, the entry that created this revision
	Time     time.Time // if not zero, the last entry applied by then
}

// follows reports whether p is not past the target.
func (t Target) follows(p format.Point) bool {
	return (t.Revision == 0 || p.Revision <= t.Revision) && (t.Time.IsZero() || !p.Time.After(t.Time))
}

// within reports whether a chain that ends at end reaches the target. Time passes without changes in an idle cluster,
// so the newest point stands for all later times.
func (t Target) within(end, newest format.Point) bool {
	if t.Revision > 0 {
		return end.Revision >= t.Revision
	}
	return end.Index >= newest.Index || !t.Time.IsZero() && !end.Time.Before(t.Time)
}

func describe(p format.Point) string {
	return fmt.Sprintf("revision %d (%s)", p.Revision, p.Stamp())
}

// ShortError reports a target time after the archive's last change. The cluster may have been idle since, or its later
// changes may not have been archived.
type ShortError struct {
	Last format.Point

	target time.Time
}

func (e *ShortError) Error() string {
	return fmt.Sprintf("the archive ends %v before that time, at %s; later changes may not have been archived. "+
		"To use that state, pass --to-revision %d",
		e.target.Sub(e.Last.Time).Round(time.Millisecond), describe(e.Last), e.Last.Revision)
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

func holeError(c *format.Catalog, after format.Segment) error {
	return &brokenError{
		cause: fmt.Errorf("the object that ends at entry %d is missing", after.From.Index),
		last:  lastBefore(c, after.Index),
	}
}

// plan returns the chains that reach the target, the one with the least to replay first. c has a base.
func plan(c *format.Catalog, t Target) (chains []format.Chain, err error) {
	var last format.Point // the furthest that a chain gets towards the target
	for _, chain := range slices.Backward(c.Chains) {
		switch end := chain.End(); {
		case !t.follows(chain.Base.Point):
		case t.within(end, c.Newest()):
			chains = append(chains, chain)
		case end.Index > last.Index:
			last = end
		}
	}
	switch {
	case len(chains) > 0:
		return chains, nil
	case last.Index == 0:
		first := c.Chains[0].Base.Point
		return nil, fmt.Errorf("the archive begins later: its first restorable point is %s", describe(first))
	case last.Index >= c.Newest().Index:
		return nil, fmt.Errorf("the archive ends earlier: its last restorable point is %s", describe(last))
	}
	return nil, &brokenError{fmt.Errorf("the entry after %d is missing from the archive", last.Index), last}
}
