package loop

import (
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
)

const ms = time.Millisecond

// run returns the outcomes of a plan, in the order of the calls.
func run(t *testing.T, p Plan, send func(n int) error) (outcomes []Outcome, _ error) {
	var mu sync.Mutex
	err := p.Run(t.Context(), func(_ context.Context, c Call) error { return send(c.N) }, func(o Outcome) {
		mu.Lock()
		defer mu.Unlock()
		outcomes = append(outcomes, o)
	})
	slices.SortFunc(outcomes, func(a, b Outcome) int { return a.N - b.N })
	return outcomes, err
}

func TestLatencyCountsFromWhenACallWasDue(t *testing.T) {
	for name, c := range map[string]struct {
		plan Plan
		want []time.Duration
	}{
		"closed":               {Plan{InFlight: 1}, []time.Duration{350 * ms, 0, 0, 0, 0}},
		"open with one client": {Plan{Rate: 10, InFlight: 1}, []time.Duration{350 * ms, 250 * ms, 150 * ms, 50 * ms, 0}},
		"open":                 {Plan{Rate: 10}, []time.Duration{350 * ms, 250 * ms, 150 * ms, 50 * ms, 0}},
	} {
		bubble.Test(t, func(t *testing.T) {
			c.plan.Calls = 5
			stallEnds := time.Now().Add(350 * ms)
			outcomes, err := run(t, c.plan, func(int) error {
				time.Sleep(time.Until(stallEnds))
				return nil
			})
			var got []time.Duration
			for _, o := range outcomes {
				got = append(got, o.Latency())
			}
			if err != nil || !slices.Equal(got, c.want) {
				t.Errorf("%s: got %v, %v; want %v", name, got, err, c.want)
			}
		})
	}
}

func TestFailedCallIsCountedWithItsLatency(t *testing.T) {
	for tolerant, wantSucceeded := range map[bool]int{false: 2, true: 4} {
		bubble.Test(t, func(t *testing.T) {
			var tally Tally
			plan := Plan{InFlight: 1, Calls: 5, Tolerant: tolerant}
			err := plan.Run(t.Context(), func(_ context.Context, c Call) error {
				if c.N != 2 {
					return nil
				}
				time.Sleep(time.Second)
				return io.EOF
			}, tally.Add)
			if (err == nil) != tolerant || tally.Succeeded != wantSucceeded || tally.Failed != 1 ||
				tally.FirstErr != io.EOF || tally.Latency.Quantile(1) != int64(time.Second) {
				t.Errorf("tolerant %t: %v, %d succeeded, %d failed, the longest took %d ns",
					tolerant, err, tally.Succeeded, tally.Failed, tally.Latency.Quantile(1))
			}
		})
	}
}

func TestLoopEndsAtItsLimitsAndWaitsForCallsInFlight(t *testing.T) {
	for _, inFlight := range []int{0, 50} {
		bubble.Test(t, func(t *testing.T) {
			for _, limit := range []string{"calls", "until", "done"} {
				plan, began := Plan{Rate: 10, InFlight: inFlight}, time.Now()
				switch limit {
				case "calls":
					plan.Calls = 10
				case "until":
					plan.Until = began.Add(time.Second)
				case "done":
					done := make(chan struct{})
					time.AfterFunc(950*ms, func() { close(done) })
					plan.Done = done
				}
				outcomes, err := run(t, plan, func(int) error {
					time.Sleep(time.Second)
					return nil
				})
				if err != nil || len(outcomes) != 10 || time.Since(began) != 1900*ms {
					t.Errorf("%d clients, %s: %d calls in %v, %v", inFlight, limit, len(outcomes), time.Since(began), err)
				}
			}
		})
	}
}

func TestOpenLoopStartsOnlyTheClientsThatItNeeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		outcomes, err := run(t, Plan{Rate: 100, Calls: 100}, func(int) error {
			time.Sleep(25 * ms)
			return nil
		})
		highest := slices.MaxFunc(outcomes, func(a, b Outcome) int { return a.Slot - b.Slot })
		if err != nil || len(outcomes) != 100 || highest.Slot != 2 {
			t.Errorf("%d calls, the highest slot is %d, %v", len(outcomes), highest.Slot, err)
		}
	})
}

func TestOpenLoopRefusesWhatItsBacklogCannotHold(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var sent atomic.Int64
		var refused []int
		Open[Call]{
			Schedule: &steady{plan: Plan{Rate: 100, Start: time.Now(), Calls: 7}},
			InFlight: 2, Backlog: 3, Refuse: func(c Call) { refused = append(refused, c.N) },
		}.Run(t.Context(), func(int, Call) {
			sent.Add(1)
			time.Sleep(time.Second)
		})
		if sent.Load() != 5 || !slices.Equal(refused, []int{5, 6}) {
			t.Errorf("%d were sent, and %v refused", sent.Load(), refused)
		}
	})
}
