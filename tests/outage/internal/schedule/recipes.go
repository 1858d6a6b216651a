package schedule

import "time"

// The round trips between members.
const (
	zones   = 2 * time.Millisecond
	regions = 70 * time.Millisecond
)

func recipe(fault Fault, target Target, rtt time.Duration, descriptors int) Scenario {
	return Scenario{Events: []Event{{fault, target, Ends}}, Setting: Default, RTT: rtt, Descriptors: descriptors}
}

// Regressions returns the scenarios in which Sluice 0.4.0 is known to do worse than etcd.
func Regressions() []Scenario {
	return []Scenario{
		recipe(CannotJoin, Follower, 0, 0),
		recipe(CancelledCall, Leader, 0, 0),
		recipe(Leases, Leader, 0, 4096),
		recipe(Undialable, Follower, 10*time.Millisecond, 0),
		recipe(LargeWriters, Follower, regions, 0),
		recipe(MonitorLeak, Leader, 0, 4096),
		recipe(WatchersLeave, Follower, 0, 0),
		recipe(LinksRecover, Majority, 0, 0),
	}
}

// Recipes returns the scenarios whose faults need particular conditions: the regressions and similar cases.
func Recipes() []Scenario {
	return append(append(Regressions(), access()...),
		recipe(CannotJoin, Leader, regions, 1024),
		recipe(CancelledCall, Follower, regions, 1024),
		recipe(Leases, Leader, regions, 4096),
		recipe(LeaseQueries, Leader, zones, 4096),
		recipe(Undialable, Follower, regions, 1024),
		recipe(Undialable, Leader, zones, 0),
		recipe(LargeWriters, Leader, regions, 0),
		recipe(MonitorLeak, Follower, zones, 1024),
	)
}

// access returns each cause for which a member cannot serve, behind one address, with a password, and with both.
func access() (list []Scenario) {
	for _, e := range []Event{
		{Full, Follower, Ends}, {Full, Leader, Ends}, {CannotJoin, Follower, Ends}, {Damaged, Follower, Ends},
		{SyncStalled, Follower, Ends}, {LinkCut, Follower, Ends},
	} {
		s := Scenario{Events: []Event{e}, Setting: Default}
		if e.Fault == Damaged {
			s.Setting = Scrub
		}
		for _, axes := range [][2]bool{{true, false}, {false, true}, {true, true}} {
			s.OneAddress, s.Password = axes[0], axes[1]
			list = append(list, s)
		}
	}
	return list
}

// Soak returns a scenario of five minutes, which is not part of the default run.
func Soak() Scenario { return recipe(LeaseSoak, Leader, 0, 4096) }

// Weight is how much of the machine a cluster needs.
type Weight int

// The weights.
const (
	Light Weight = iota
	Half
	Whole
)

// Weight returns what one cluster needs in this scenario.
func (s Scenario) Weight() Weight {
	switch s.Events[0].Fault {
	case Leases, LeaseQueries, LargeWriters:
		return Half
	case WatchersLeave, LeaseSoak:
		return Whole
	}
	return Light
}

// Repeat returns each scenario count times.
func Repeat(scenarios []Scenario, count int) (list []Scenario) {
	for i := range count {
		for _, s := range scenarios {
			s.Repetition = i
			list = append(list, s)
		}
	}
	return list
}
