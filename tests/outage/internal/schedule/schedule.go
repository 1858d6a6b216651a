// Package schedule enumerates the scenarios of the outage comparison.
package schedule

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Fault is something that goes wrong.
type Fault string

// The faults.
const (
	SnapshotBroken  Fault = "snapshot-broken"
	SnapshotRefused Fault = "snapshot-refused"
	Damaged         Fault = "database-damaged"
	Copied          Fault = "directory-copied"
	NearlyFull      Fault = "volume-nearly-full"
	Full            Fault = "volume-full"
	Sync15          Fault = "sync-15ms"
	Sync40          Fault = "sync-40ms"
	Sync1200        Fault = "sync-1200ms"
	LinkSlow        Fault = "link-slow"
	LinkOneWay      Fault = "link-one-way"
	LinkCut         Fault = "link-cut"
	Frozen          Fault = "frozen"
	Killed          Fault = "killed"
	ClientSlow      Fault = "client-slow"
	ClientStalled   Fault = "client-stalled"
	Burst           Fault = "burst"
	Stopped         Fault = "stopped"
	Rolling         Fault = "rolling-restart"
	Paused          Fault = "paused"

	CannotJoin    Fault = "cannot-join"
	SyncStalled   Fault = "sync-stalled"
	Undialable    Fault = "cannot-be-dialled"
	LinksRecover  Fault = "links-recover"
	Leases        Fault = "leases"
	LeaseQueries  Fault = "lease-queries"
	LeaseSoak     Fault = "lease-soak"
	CancelledCall Fault = "cancelled-call"
	LargeWriters  Fault = "large-writers"
	MonitorLeak   Fault = "monitor-leak"
	WatchersLeave Fault = "watchers-leave"
)

// families groups the faults that exclude each other. A pair is injected in this order: faults that need a working
// cluster to set up come first, and clients meet a cluster that already has the other fault.
var families = [][]Fault{
	{SnapshotBroken, SnapshotRefused}, {Damaged}, {Copied}, {NearlyFull, Full}, {Sync15, Sync40, Sync1200},
	{LinkSlow, LinkOneWay, LinkCut}, {Frozen}, {Killed}, {ClientSlow, ClientStalled}, {Burst},
}

// planned are the events that an operator causes on purpose. They assume a healthy cluster, so they are not paired.
var planned = map[Fault][]Target{Stopped: {Follower, Leader}, Rolling: {All}, Paused: {All}}

// Faults returns the faults that are combined with every target and ending. The others are in Recipes.
func Faults() []Fault { return append(slices.Concat(families...), Stopped, Rolling, Paused) }

// Planned reports whether an operator causes the fault on purpose.
func (f Fault) Planned() bool { return planned[f] != nil }

func (f Fault) family() int {
	return slices.IndexFunc(families, func(family []Fault) bool { return slices.Contains(family, f) })
}

// OfClient reports whether the fault is a client's behaviour. Its target is the member that the client talks to.
func (f Fault) OfClient() bool {
	return slices.Contains([]Fault{
		ClientSlow, ClientStalled, Burst, CancelledCall, LargeWriters, MonitorLeak, WatchersLeave,
	}, f)
}

// Target is whom a fault hits.
type Target string

// The targets. Majority is the leader and one follower.
const (
	Follower Target = "follower"
	Leader   Target = "leader"
	Learner  Target = "learner"
	Majority Target = "majority"
	All      Target = "all"
)

// Ending is how a fault ends.
type Ending string

// The endings. With Restart, the target is killed and started again before the fault ends.
const (
	Ends    Ending = "ends"
	Restart Ending = "restart"
	Removed Ending = "removed"
)

// Setting is how the members are configured.
type Setting string

// The settings.
const (
	Default  Setting = "default"
	Limited  Setting = "256MiB"
	Kubeadm  Setting = "kubeadm"
	Recovery Setting = "recovery"
	Scrub    Setting = "scrub" // a damaged member is fenced, and stays so
)

var (
	targets  = []Target{Follower, Leader, Learner, Majority, All}
	endings  = []Ending{Ends, Restart, Removed}
	settings = []Setting{Default, Limited, Kubeadm, Recovery}
)

// Event is one fault from start to end.
type Event struct {
	Fault  Fault
	Target Target
	Ending Ending
}

func (e Event) meaningful() bool {
	several := e.Target == Majority || e.Target == All
	switch {
	case e.Fault.Planned():
		return e.Ending == Ends && slices.Contains(planned[e.Fault], e.Target)
	case e.Ending == Removed && (several || e.Fault.OfClient() || e.Fault == Copied):
		return false // a quorum cannot be removed, and a sound member need not be
	case e.Fault == SnapshotBroken || e.Fault == SnapshotRefused:
		return e.Target == Follower || e.Target == Learner // only a minority can need a snapshot
	case e.Fault.OfClient():
		return e.Target != Learner // a learner rejects these requests
	case e.Fault == Killed:
		return e.Ending != Restart // the fault already ends with a restart
	case e.Fault == LinkCut:
		return e.Target != Majority // isolating two of three members isolates all
	}
	return true
}

func events(fault Fault) (list []Event) {
	for _, target := range targets {
		for _, ending := range endings {
			if e := (Event{fault, target, ending}); e.meaningful() {
				list = append(list, e)
			}
		}
	}
	return list
}

// Scenario is one or two overlapping events under one setting.
type Scenario struct {
	Events      []Event
	Setting     Setting
	RTT         time.Duration // between the members
	Descriptors int           // the limit of each member; 0 is the machine's
	Repetition  int           // 0 for the first run
	OneAddress  bool          // applications reach all members through one TCP address
	Password    bool          // applications log in
}

// HasApplications reports whether the scenario compares what applications with etcd's Go client see.
func (s Scenario) HasApplications() bool { return s.OneAddress || s.Password }

// rotated returns a scenario with the turn's round trip and descriptor limit. Their periods, 3 and 5, share no factor
// with that of the settings.
func rotated(turn int, setting Setting, events ...Event) Scenario {
	s := Scenario{Events: events, Setting: setting, RTT: []time.Duration{0, zones, regions}[turn%3]}
	if turn%5 == 0 {
		s.Descriptors = 1024
	}
	return s
}

// Name identifies the scenario, for example "sync-40ms/all/ends+killed/leader/ends@kubeadm,70ms,1024fd".
func (s Scenario) Name() string {
	var parts []string
	for _, e := range s.Events {
		parts = append(parts, string(e.Fault)+"/"+string(e.Target)+"/"+string(e.Ending))
	}
	name := strings.Join(parts, "+") + "@" + string(s.Setting)
	if s.RTT > 0 {
		name += "," + s.RTT.String()
	}
	if s.Descriptors > 0 {
		name += fmt.Sprintf(",%dfd", s.Descriptors)
	}
	if s.OneAddress {
		name += ",one-address"
	}
	if s.Password {
		name += ",password"
	}
	if s.Repetition > 0 {
		name += fmt.Sprint("#", s.Repetition+1)
	}
	return name
}

// Singles returns every meaningful event once. The settings rotate, so that every unplanned fault meets every setting.
// With everySetting, it returns every event under every setting.
func Singles(everySetting bool) (list []Scenario) {
	for i, fault := range Faults() {
		for j, e := range events(fault) {
			for k, setting := range settings {
				if everySetting || k == (i+j)%len(settings) {
					list = append(list, rotated(i+j, setting, e))
				}
			}
		}
	}
	return list
}

// Pairs draws count distinct scenarios of two events. A smaller count gives a prefix of a larger one.
func Pairs(seed uint64, count int) (list []Scenario) {
	rng := rand.New(rand.NewPCG(seed, 0))
	faults := slices.Concat(families...)
	draw := func() Event {
		choices := events(faults[rng.IntN(len(faults))])
		return choices[rng.IntN(len(choices))]
	}
	seen := map[string]bool{}
	for len(list) < min(count, pairsMax) {
		a, b := draw(), draw()
		if a.Fault.family() > b.Fault.family() {
			a, b = b, a
		}
		s := Scenario{Events: []Event{a, b}, Setting: settings[rng.IntN(len(settings))]}
		if a.Fault.family() != b.Fault.family() && !seen[s.Name()] {
			seen[s.Name()] = true
			list = append(list, rotated(len(list), s.Setting, a, b))
		}
	}
	return list
}

// pairsMax is well below the number of distinct pairs, so that drawing ends.
const pairsMax = 20_000
