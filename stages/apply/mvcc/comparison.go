package mvcc

import (
	"context"

	"sluice/stages/apply/backend"
)

// Comparison says what VerifyAndCompare compares a database with.
type Comparison struct {
	// Last is the main revision up to which records are compared.
	Last int64
	// BytesPerView is the size of a slice, at least 1. Each gets a new view, because a view holds back memory.
	BytesPerView int64
	// Acquire returns the current view, which is held until the call of release.
	Acquire func() (v *View, release func())
}

// VerifyAndCompare makes the checks of Verify and those of a pass of CheckSlice in one scan of r. err is the result of
// Verify. If that is nil, difference is the error of the first slice that fails, or ErrEnded if the store has ended.
// It reads only r, and never a view's own reader.
func VerifyAndCompare(ctx context.Context, r backend.Reader, with Comparison) (difference, err error) {
	c := comparer{Comparison: with}
	defer c.releaseView()
	c.beginSlice(Position{Last: with.Last})
	err = verify(ctx, r, c.add)
	if err != nil {
		return nil, err
	}
	if c.slice != nil {
		c.finishSlice()
	}
	return c.difference, nil
}

// comparer divides the records of a scan into slices.
type comparer struct {
	Comparison
	slice      *sliceCheck // nil once the comparison has ended
	release    func()      // of the slice's view
	difference error
}

func (c *comparer) add(rec *storedRecord) {
	for c.slice != nil {
		if rec.rev.main < c.slice.end.main {
			c.slice.add(rec)
			if !c.slice.stopped() {
				return
			}
		}
		next := c.slice.next
		c.finishSlice()
		if c.difference == nil && next != (Position{}) {
			c.beginSlice(next) // rec is its first record
		}
	}
}

func (c *comparer) beginSlice(from Position) {
	view, release := c.Acquire()
	if view.ended {
		release()
		c.difference = ErrEnded
		return
	}
	c.slice, c.release = view.beginSlice(from, c.BytesPerView), release
}

func (c *comparer) finishSlice() {
	c.difference = c.slice.finish()
	c.releaseView()
}

func (c *comparer) releaseView() {
	if c.slice != nil {
		c.release()
		c.slice, c.release = nil, nil
	}
}
