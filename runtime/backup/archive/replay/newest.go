package replay

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/saved"
	"sluice/runtime/backup/archive/store"
)

// states has the order of a.histories. ends holds the last entry of each history in an earlier listing, and may be nil.
func (a *archive) states(ctx context.Context, ends map[string]uint64) (states []saved.State, err error) {
	for _, h := range a.histories {
		state := saved.State{Path: a.source.URL, Timeline: h.Name, Began: h.Began}
		if len(h.bases) > 0 {
			end, err := h.findEnd(ctx, ends[h.Name])
			if err != nil {
				return nil, err
			}
			idle, err := h.listIdle(ctx)
			if err != nil {
				return nil, err
			}
			state.FirstRevision = h.bases[0].Revision
			state.Index, state.Revision, state.Time = end.Index, end.Revision, end.Time
			// A cluster without writes still runs, and a copy that began meanwhile is not its successor.
			if until := format.IdleUntil(idle, end); until.After(state.Time) {
				state.Time = until
			}
		}
		states = append(states, state)
	}
	return states, nil
}

// findEnd returns the last point of any object. It lists the log from the entry seen, or else from the newest base.
func (h *history) findEnd(ctx context.Context, seen uint64) (format.Point, error) {
	base := h.bases[len(h.bases)-1]
	within := store.Span{After: format.IndexBound(max(seen, base.Index+1))}
	names, err := h.archive.list(ctx, path.Join(h.Name, format.LogDir), within)
	if err != nil {
		return format.Point{}, err
	}
	for _, name := range slices.Backward(names) {
		if segment, ok := format.ParseSegment(name); ok {
			return segment.Point, nil
		}
	}
	if seen > base.Index { // that segment has been deleted
		return h.findEnd(ctx, 0)
	}
	return base.Point, nil
}

// Chosen returns the name of the history that a restore from s would use.
func Chosen(ctx context.Context, s Source) (string, error) {
	h, err := s.openOne(ctx)
	if err != nil {
		return "", err
	}
	return h.Name, nil
}

// openOne returns the named history, or else the one that is certainly the newest.
func (s Source) openOne(ctx context.Context) (*history, error) {
	a, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	if len(a.histories) == 1 {
		return a.histories[0], nil
	}
	states, err := a.states(ctx, nil)
	if err != nil {
		return nil, err
	}
	latest, err := saved.Latest(states)
	if err != nil {
		return nil, fmt.Errorf("the archive has %d histories, and none is certainly the newest; choose one with "+
			"--timeline or --history:%s", len(states), describeEnds(states))
	}
	a.progress(fmt.Sprintf("Using the newest of %d timelines, %s", len(states), latest.Timeline), 0, 0)
	return a.histories[slices.Index(states, latest)], nil
}

func describeEnds(states []saved.State) string {
	var text strings.Builder
	for _, s := range states {
		end := "has no base snapshot"
		if s.Revision > 0 {
			end = "ends at " + describe(format.Point{Revision: s.Revision, Time: s.Time})
		}
		fmt.Fprintf(&text, "\n  %s %s", s.Timeline, end)
	}
	return text.String()
}

// mentionOlder adds to the error of a search for a target that the other histories were not searched.
func (h *history) mentionOlder(err error, t Target) error {
	if len(h.archive.histories) == 1 || t == (Target{}) {
		return err
	}
	return fmt.Errorf("%w; that is the newest timeline, %s, and --timeline chooses an older one", err, h.Name)
}
