package tracer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"sluice/internal/gates"
	"sluice/mailbox"
	"sluice/tests/testkit/bubble"
	"sluice/tracing"
)

func TestWaitBeforeTheStagesIsAStepAndTheVerdict(t *testing.T) {
	for name, placement := range gates.Table {
		if !placement.Step {
			continue
		}
		trip := put(4, 5)
		trip.Waited(name, ms(-200), ms(0))
		got := spansOf(trip, Story{}, tracing.NewTrails(0))
		if !slices.Equal(got[:2], []string{"/" + name + " -200-0", "/receive 0-1"}) {
			t.Errorf("%s: spans %q", name, got)
		}
		e, pieces := evidence{trip: &trip, self: 1}, way(&trip, &Story{})
		if got, _ := e.verdict(pieces); got != (culprit{name, 1}) || pieces[0].workBegan(&Story{}) < ms(0) {
			t.Errorf("%s: verdict %v of %+v", name, got, pieces)
		}

		trip = tracing.Trip{Arrived: ms(0), Ended: ms(201), Code: uint32(codes.DeadlineExceeded)}
		trip.Waited(name, ms(1), ms(200))
		for _, p := range way(&trip, &Story{}) {
			if p.unfinished != (p.name == name) {
				t.Errorf("after a timeout at %s: %+v", name, p)
			}
		}
	}
}

// The requests have every span that a gate can prolong, so a misspelled one in the table fails too.
func TestClosedGateShowsWithinTheSpansThatItProlongs(t *testing.T) {
	story := Story{Append: stamp(5, 6), Persist: disk(20, 30, 2, 7), Commit: stamp(1, 33), Apply: stamp(35, 38)}
	lease := &tracing.Phases{Used: 2, Slots: [6]tracing.Phase{
		{Name: partForward, From: ms(1), To: ms(3)}, {Name: partExpire, From: ms(3), Taken: ms(5), To: ms(7)},
	}}
	trips := []tracing.Trip{
		put(40, 41),
		{Arrived: ms(0), Joined: ms(1), Confirmed: ms(2), Published: ms(4), Admitted: ms(6), Ended: ms(9)},
		{Arrived: ms(0), Hashing: ms(1), Hashed: ms(5), Ended: ms(9)},
		{Arrived: ms(0), Phases: lease, Ended: ms(9)},
	}
	tracer := NewTracer(Config{Exporter: &kept{}})
	trails := tracing.NewTrails(0)
	for name, placement := range gates.Table {
		b := &spanBuilder{t: tracer, local: &Home{ID: 1, Trails: trails}}
		if tracer.GateObserver(b.local, name) != nil {
			b.local.gates[0].record(true, ms(0))
		}
		b.refreshGates()
		var parents []string
		for _, trip := range trips {
			trip.Context = tracing.NewTrace(1)
			b.request(new(tracer.partOf(&request{trip: trip})), &story)
			for _, s := range b.spans {
				if slices.ContainsFunc(b.spans, func(c tracing.Span) bool {
					return c.Name == name && c.Parent == s.ID && c.Start == s.Start && c.End == s.End
				}) {
					parents = append(parents, s.Name)
				}
			}
		}
		slices.Sort(parents)
		if want := slices.Sorted(slices.Values(placement.Within)); !slices.Equal(slices.Compact(parents), want) {
			t.Errorf("%s shows within %q, want %q", name, parents, want)
		}
	}
}

func TestOwnWaitWithinAStepKeepsThatStep(t *testing.T) {
	trip := tracing.Trip{Arrived: ms(0), Admitted: ms(50), Ended: ms(51)}
	trip.Waited(gates.ReadBudget, ms(2), ms(49))
	got := strings.Join(spansOf(trip, Story{}, tracing.NewTrails(0)), ", ")
	if want := "/admission 0-50, /read 50-51, admission/read-budget-bytes 2-49"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestGateKeepsItsRecentLongWaits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var gate mailbox.Gate
		b := &spanBuilder{local: &Home{}}
		if NewTracer(Config{}).GateObserver(b.local, "flight-bytes") != nil {
			t.Error("a gate is observed although no spans are exported")
		}
		gate.Observe(NewTracer(Config{Exporter: &kept{}}).GateObserver(b.local, "flight-bytes"))
		hold := func(d time.Duration) {
			gate.Set(1)
			time.Sleep(d)
			gate.Set(2)
			gate.Set(0)
		}
		for range gateIntervalsMax + 1 {
			hold(time.Second)
		}
		from := tracing.Clock() - int64(3*time.Millisecond)
		hold(time.Millisecond - 1)
		hold(time.Millisecond)
		b.refreshGates()
		b.add([8]byte{}, partPropose, 0, from, tracing.Clock()+int64(time.Second))
		b.gates(nil)
		var got []time.Duration
		for _, s := range b.spans[1:] {
			got = append(got, time.Duration(s.End+spanGap-s.Start))
		}
		n := len(b.histories[0].past)
		if !slices.Equal(got, []time.Duration{3 * time.Millisecond, time.Millisecond}) || n > gateIntervalsMax {
			t.Errorf("spans of %v from %d intervals", got, n)
		}
	})
}
