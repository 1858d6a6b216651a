package replay

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice/internal/archive/format"
	"sluice/internal/archive/saved"
	"sluice/internal/archive/store"
)

// States returns the end of each history at a location, which may have none. It reads only names, so it needs no key.
func States(ctx context.Context, l store.Location) (_ []saved.State, err error) {
	a := &archive{source: Source{Location: l}}
	if a.store, err = store.Open(l); err != nil {
		return nil, err
	}
	if err := a.findHistories(ctx); err != nil {
		return nil, err
	}
	return a.states(ctx)
}

// states has the order of a.histories.
func (a *archive) states(ctx context.Context) (states []saved.State, err error) {
	for _, h := range a.histories {
		state := saved.State{Path: a.source.URL, Timeline: h.Name, Began: h.Began}
		if n := len(h.bases); n > 0 {
			if err := h.list(ctx, n-1, n); err != nil {
				return nil, err
			}
			idle, err := h.listIdle(ctx)
			if err != nil {
				return nil, err
			}
			state.FirstRevision, state.Revision, state.Time = h.bases[0].Revision, h.newest.Revision, h.newest.Time
			// A cluster without writes still runs, and a copy that began meanwhile is not its successor.
			if until := format.IdleUntil(idle, h.newest); until.After(state.Time) {
				state.Time = until
			}
		}
		states = append(states, state)
	}
	return states, nil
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
	states, err := a.states(ctx)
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
