package release

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"sluice/stages/propose"
	"sluice/tests/testkit/bubble"
)

var errFull = &propose.Refused{Gate: propose.GateWaiting, Reason: propose.ErrTooManyRequests}

func TestOnlyReleasesOfExistingTargetsBypassAdmission(t *testing.T) {
	for name, c := range map[string]struct {
		local, current bool
		want           []propose.Lane
	}{
		"exists":               {true, true, []propose.Lane{propose.System}},
		"not yet applied here": {false, true, []propose.Lane{propose.Client, propose.System}},
		"missing":              {false, false, []propose.Lane{propose.Client}},
	} {
		var lanes []propose.Lane
		exists := func(linearizable bool) bool { return c.local || linearizable && c.current }
		err := new(Gate).Do(t.Context(), "k", exists, func(lane propose.Lane) error {
			lanes = append(lanes, lane)
			if lane == propose.Client {
				return errFull
			}
			return nil
		})
		if !slices.Equal(lanes, c.want) || Refused(err) == c.current {
			t.Errorf("%s: lanes %v, want %v; error %v", name, lanes, c.want, err)
		}
	}
}

func TestOneReleasePerTargetBypassesAdmission(t *testing.T) {
	g := new(Gate)
	laneOf := func(target string) (used propose.Lane) {
		_ = g.Do(t.Context(), target, Exists, func(lane propose.Lane) error { used = lane; return nil })
		return used
	}
	_ = g.Do(t.Context(), "k", Exists, func(propose.Lane) error {
		if same, other := laneOf("k"), laneOf("other"); same != propose.Client || other != propose.System {
			t.Errorf("lane %d for the same target, %d for another", same, other)
		}
		return nil
	})
	if laneOf("k") != propose.System {
		t.Error("the target still counts as in flight")
	}
}

func TestRefusedReleaseIsRetriedUntilTheTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		g := &Gate{Timeout: 7 * time.Second}
		for name, c := range map[string]struct {
			refusedFor, deadline time.Duration
			then, want           error
		}{
			"overload ends":   {6 * time.Second, time.Hour, nil, nil},
			"overload lasts":  {8 * time.Second, time.Hour, nil, errFull},
			"caller gives up": {6 * time.Second, time.Second, nil, context.DeadlineExceeded},
			"outcome unknown": {time.Second, time.Hour, propose.ErrTimeout, propose.ErrTimeout},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
			start, proposed := time.Now(), 0
			err := g.insist(ctx, func(propose.Lane) error {
				if time.Since(start) < c.refusedFor {
					return errFull
				}
				proposed++
				return c.then
			})
			cancel()
			if !errors.Is(err, c.want) || proposed > 1 {
				t.Errorf("%s: got %v after %d proposals, want %v", name, err, proposed, c.want)
			}
		}
	})
}
