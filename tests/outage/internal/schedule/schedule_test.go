package schedule

import (
	"slices"
	"testing"
	"time"
)

func names(list []Scenario) (names []string) {
	for _, s := range list {
		names = append(names, s.Name())
	}
	return names
}

func TestEveryUnplannedFaultMeetsEverySetting(t *testing.T) {
	for _, fault := range slices.DeleteFunc(Faults(), Fault.Planned) {
		for _, setting := range settings {
			// A client's fault is strongest when it is aimed at one member.
			if !slices.ContainsFunc(Singles(false), func(s Scenario) bool {
				e := s.Events[0]
				one := e.Target == Leader || e.Target == Follower
				return e.Fault == fault && s.Setting == setting && (one || !fault.OfClient())
			}) {
				t.Errorf("%s never runs with %s", fault, setting)
			}
		}
	}
}

func TestSinglesHaveEachMeaningfulEventOnce(t *testing.T) {
	count := map[Event]int{}
	for _, s := range Singles(false) {
		count[s.Events[0]]++
	}
	for event, want := range map[Event]int{
		{Full, Learner, Removed}: 1, {Sync1200, All, Restart}: 1, {Copied, Majority, Restart}: 1,
		{Burst, Leader, Ends}: 1,
		{Full, All, Removed}:  0, {SnapshotBroken, Leader, Ends}: 0, {Burst, Learner, Ends}: 0,
		{Killed, All, Restart}: 0,

		{Stopped, Leader, Ends}: 1, {Rolling, All, Ends}: 1, {Paused, All, Ends}: 1,
		{Stopped, Leader, Removed}: 0, {Paused, Follower, Ends}: 0,
	} {
		if count[event] != want {
			t.Errorf("%v runs %d times, want %d", event, count[event], want)
		}
	}
	if got := len(Singles(false)); got != len(count) {
		t.Errorf("%d scenarios for %d events", got, len(count))
	}
	if got := len(slices.Compact(names(Singles(true)))); got != len(count)*len(settings) {
		t.Errorf("the full product has %d scenarios for %d events", got, len(count))
	}
}

func TestPairsDependOnlyOnTheSeed(t *testing.T) {
	hundred := names(Pairs(1, 100))
	if !slices.Equal(names(Pairs(1, 10)), hundred[:10]) {
		t.Error("ten pairs are not the first ten of a hundred")
	}
	if slices.Equal(names(Pairs(2, 100)), hundred) {
		t.Error("two seeds give the same pairs")
	}
}

func TestPairsAreDistinctAndInInjectionOrder(t *testing.T) {
	pairs := Pairs(1, 2000)
	if got := len(slices.Compact(slices.Sorted(slices.Values(names(pairs))))); got != 2000 {
		t.Errorf("%d distinct pairs, want 2000", got)
	}
	for _, s := range pairs {
		a, b := s.Events[0], s.Events[1]
		if a.Fault.family() >= b.Fault.family() || !a.meaningful() || !b.meaningful() || a.Fault.Planned() {
			t.Errorf("invalid pair %s", s.Name())
		}
	}
}

func TestEveryUnplannedFaultMeetsEveryRoundTrip(t *testing.T) {
	for _, fault := range slices.DeleteFunc(Faults(), Fault.Planned) {
		for _, rtt := range []time.Duration{0, zones, regions} {
			if !slices.ContainsFunc(Singles(false), func(s Scenario) bool {
				return s.Events[0].Fault == fault && s.RTT == rtt
			}) {
				t.Errorf("%s never runs at %v", fault, rtt)
			}
		}
	}
}

// Saved results and logs are filed under the name.
func TestRepeatedScenariosHaveDistinctNames(t *testing.T) {
	once := slices.Concat(Singles(false), Recipes(), Pairs(1, 100))
	if got := len(slices.Compact(slices.Sorted(slices.Values(names(Repeat(once, 3)))))); got != 3*len(once) {
		t.Errorf("%d names for three times %d scenarios", got, len(once))
	}
}
