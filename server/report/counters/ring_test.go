package counters

import (
	"testing"
	"time"

	"sluice/mailbox"
	"sluice/tracing/metrics"
)

// testRing has a quorum wait in every second, which stands for any event.
type testRing struct {
	*Ring
	up time.Duration
}

func newTestRing() *testRing {
	r := new(testRing)
	r.Ring = NewRing(metrics.New(false), nil, func() time.Duration { return r.up })
	return r
}

func (r *testRing) run(seconds int) {
	for range seconds {
		r.up += time.Second
		r.metrics.Own.RaftQuorum.Add(time.Millisecond)
		r.Sample()
	}
}

func TestConsecutiveWindowsCountEveryEventOnceWheneverTheyAreAskedFor(t *testing.T) {
	const boundary = 30*time.Second + 400*time.Millisecond
	r := newTestRing()
	r.run(30)
	r.up = boundary + 100*time.Millisecond
	r.metrics.Own.RaftQuorum.Add(time.Millisecond)
	early := r.Between(r.up-10*time.Second, r.up-boundary).Total()
	r.metrics.Own.RaftQuorum.Add(time.Millisecond)
	r.run(3)
	late, next := r.Between(r.up-10*time.Second, r.up-boundary), r.Between(r.up-boundary, 0)
	if early.Quorum.Count != 21 || late.Total().Quorum.Count != 21 || next.Total().Quorum.Count != 4 || !late.Whole {
		t.Errorf("counted %v, then %v, and %v afterwards", early.Quorum, late.Total().Quorum, next.Total().Quorum)
	}
}

func TestWindowIsNotWholeBeyondTheReadings(t *testing.T) {
	r := newTestRing()
	r.run(10)
	if r.Between(time.Minute, time.Second).Whole {
		t.Error("a window from before the start is whole")
	}
	r.run(200)
	if r.Between(2*time.Minute, time.Minute).Whole || !r.Between(65*time.Second, 5*time.Second).Whole {
		t.Error("the ring must hold a little over a minute")
	}
}

func TestNewLeaderOrSettingRestartsOnlyTheJudgedPart(t *testing.T) {
	for name, change := range map[string]func(*testRing){
		"leader": func(r *testRing) { r.metrics.LeaderChanges.Inc() },
		"settings": func(r *testRing) {
			for range 2 * readingsMax {
				r.SettingsChanged()
			}
		},
	} {
		r := newTestRing()
		r.run(20)
		change(r)
		r.run(5)
		if w := r.Latest(); w.UnderLoad().Seconds != 5 || w.Total().Seconds != 25 {
			t.Errorf("%s: %v s are judged of %v s", name, w.UnderLoad().Seconds, w.Total().Seconds)
		}
	}
}

func TestTheWaitForTheFirstLeaderIsNotCounted(t *testing.T) {
	r := newTestRing()
	var gate mailbox.GateStats
	r.metrics.AddGate("no-leader", func() mailbox.GateStats { return gate })
	elect := func(after time.Duration) float64 {
		gate.Held, gate.Wait = gate.Held+1, gate.Wait+after
		r.metrics.LeaderChanges.Inc()
		r.run(2)
		return r.Latest().UnderLoad().Gates["no-leader"].Wait
	}
	if first, second := elect(time.Second), elect(3*time.Second); first != 0 || second != 3 {
		t.Errorf("counted %v s before the first leader and %v s before the second, want 0 and 3", first, second)
	}
}
