package replay

import (
	"cmp"
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/scratch"
	"sluice/stages/wire"
)

// Window selects changes by revision and time. The bounds are inclusive, and a zero one is no limit.
type Window struct {
	FromRevision, ToRevision int64
	Since, Until             time.Time
}

// Change is a put or delete of one key.
type Change struct {
	Event *mvccpb.Event // with the previous value, unless the revision replaced very many keys or bytes
	Time  time.Time
	Exact bool   // or else Time is only an estimate
	User  string // empty without authentication
}

// has reports whether a change of g may lie in w.
func (w Window) has(g format.Group, revision int64) bool {
	d := g.Doubt
	return revision >= w.FromRevision && !d.Latest.Before(w.Since) && (w.Until.IsZero() || !d.Earliest.After(w.Until))
}

// errEnough ends a replay whose caller wants no more changes.
var errEnough = errors.New("no more changes are wanted")

// Changes calls visit with the changes in w, in revision order, until it returns false. It returns the ranges that it
// has replayed; the changes between two of them are not in the archive. It needs room for a database in $TMPDIR.
func (s Source) Changes(ctx context.Context, w Window, visit func(Change) bool) (ranges []format.Range, err error) {
	h, err := s.openOne(ctx)
	if err != nil {
		return nil, err
	}
	first, to, err := h.listWindow(ctx, w)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	r := run{to: to, visit: func(g format.Group, user string, events []wire.Event) {
		for i := 0; i < len(events) && ctx.Err() == nil; i++ {
			if !w.has(g, events[i].Rev) {
				continue
			}
			change := Change{Event: new(mvccpb.Event), Time: g.Time, Exact: g.Doubt.Exact(), User: user}
			if err := proto.Unmarshal(wire.AppendEvent(nil, &events[i], true), change.Event); err != nil {
				stop(err)
			} else if !visit(change) {
				stop(errEnough)
			}
		}
	}}
	var last format.Point
	for r.base = first; r.base < len(h.bases) && !to.reachedBy(last); r.base++ {
		base := h.bases[r.base]
		if h.catalog.Chains[r.base].End().Index <= last.Index || to.passedBy(base.Point) {
			continue
		}
		last = format.Point{}
		err = scratch.With(func(file string) (err error) {
			r.file = file
			last, err = h.rebuildFrom(ctx, r)
			return err
		})
		if last.Index != 0 {
			ranges = append(ranges, format.Range{First: base.Point, Last: last, Bases: 1})
		}
		if errors.Is(context.Cause(ctx), errEnough) {
			return ranges, nil
		}
		if err = cmp.Or(context.Cause(ctx), err); err != nil {
			return ranges, err
		}
	}
	return ranges, nil
}

// listWindow lists the segments of w. It returns the base to start from, and where to stop.
func (h *history) listWindow(ctx context.Context, w Window) (first int, to goal, err error) {
	since, until, before := h.momentOf(w.Since), h.momentOf(w.Until), h.archive.source.BaseBefore
	first = max(0, h.lastBase(func(b format.Base) bool {
		precedes := b.Revision < w.FromRevision || since.notAfter(b.Time.Add(disorderMax))
		return precedes && (before <= 0 || b.Revision < before)
	}))
	last := h.lastBase(func(b format.Base) bool {
		return (w.ToRevision <= 0 || b.Revision <= w.ToRevision) && (w.Until.IsZero() || !until.late(b.Time))
	})
	if err := h.list(ctx, first, max(first, last)+2); err != nil {
		return 0, to, err
	}
	to = noGoal
	if w.ToRevision > 0 {
		to.revision = w.ToRevision
	}
	if !w.Until.IsZero() { // up to the segment after the last one that ends in time
		var previous time.Time
		for _, name := range h.segments {
			if segment, ok := format.ParseSegment(name); ok {
				if !previous.After(w.Until) {
					to.index = segment.Index
				}
				previous = segment.Time
			}
		}
		if to.index != noGoal.index && last >= 0 {
			to.index = max(to.index, h.bases[last].Index)
		}
	}
	return first, to, nil
}
