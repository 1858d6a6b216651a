package replay

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"sluice/runtime/internal/recovery/archive/format"
	"sluice/stages/wire"
)

// Window selects changes by revision and time. The bounds are inclusive, and a zero one is no limit.
type Window struct {
	FromRevision, ToRevision int64
	Since, Until             time.Time
}

// Change is a put or delete of one key.
type Change struct {
	Event *mvccpb.Event // with the previous value
	Time  time.Time
	Exact bool   // or else Time is only an estimate
	User  string // empty without authentication
}

// Bases returns the points of the base snapshots, oldest first.
func (s Source) Bases(ctx context.Context) (points []format.Point, err error) {
	a, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	h, err := a.only()
	if err != nil {
		return nil, err
	}
	for _, chain := range h.catalog.Chains {
		points = append(points, chain.Base.Point)
	}
	return points, nil
}

// Changes calls visit with the changes in w, in revision order, until it returns false. It returns the ranges that it
// has replayed; the changes between two of them are not in the archive. It needs room for a database in $TMPDIR.
func (s Source) Changes(ctx context.Context, w Window, visit func(Change) bool) (ranges []format.Range, err error) {
	a, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	h, err := a.only()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "sluice-history-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	wanted := true
	a.visit = func(g format.Group, user string, events []wire.Event) {
		for i := 0; i < len(events) && wanted; i++ {
			e, change := &events[i], Change{Event: new(mvccpb.Event), Time: g.Time, Exact: true, User: user}
			if e.Rev >= w.FromRevision && !g.Time.Before(w.Since) && (w.Until.IsZero() || !g.Time.After(w.Until)) {
				_ = proto.Unmarshal(wire.AppendEvent(nil, e, true), change.Event) // apply has just encoded it
				wanted = visit(change)
			}
		}
	}
	first := 0
	for i, c := range h.catalog.Chains {
		if c.Base.Revision < w.FromRevision || c.Base.Time.Before(w.Since) {
			first = i
		}
	}
	var reached uint64
	for _, chain := range h.catalog.Chains[first:] {
		if chain.Base.Index <= reached || !wanted || w.ToRevision > 0 && reached > 0 && chain.Base.Revision > w.ToRevision {
			continue
		}
		file := filepath.Join(dir, "db")
		last, err := a.rebuild(ctx, h, chain, Target{Revision: w.ToRevision}, math.MaxUint64, file)
		if err != nil {
			return ranges, err
		}
		ranges, reached = append(ranges, format.Range{First: chain.Base.Point, Last: last, Bases: 1}), chain.End().Index
		if err := os.Remove(file); err != nil {
			return ranges, err
		}
	}
	return ranges, nil
}
