package faults

import (
	"slices"
	"time"

	"sluice/bench/compare/faults/network"
)

// LongPrefix starts the names of the rows that take minutes.
const LongPrefix = "long/"

// Row is a fault, its load, and what Sluice must achieve in addition to the general rules.
type Row struct {
	Name string

	target     role
	fault      fault         // nil is none
	lasts      time.Duration // at least
	load       load
	millicores int // each member's CPU limit, from its start until the fault ends; 0 is none
	required   []rule
}

// load is what the clients send, and the memory limit under which the members serve it.
type load struct {
	putsPerSecond, readsPerSecond int
	valueBytes                    int
	// saturating replaces the four clients with one that only puts through the leader, with limited concurrency.
	saturating    bool
	memoryLimited bool
}

var (
	usualLoad      = load{putsPerSecond: 100, readsPerSecond: 100, valueBytes: 1 << 10}
	busyLoad       = load{putsPerSecond: 350, readsPerSecond: 350, valueBytes: 1 << 10}
	readingLoad    = load{putsPerSecond: 100, readsPerSecond: 1000, valueBytes: 1 << 10, memoryLimited: true}
	saturatingLoad = load{putsPerSecond: 300, valueBytes: 256, saturating: true}
)

const usualDuration, longer = 10 * time.Second, 30 * time.Second

func row(name string, target role, f fault, required ...rule) Row {
	return Row{Name: name, target: target, fault: f, lasts: usualDuration, load: usualLoad, required: required}
}

func (r Row) lasting(d time.Duration) Row {
	r.lasts = d
	return r
}

func (r Row) under(l load) Row {
	r.load = l
	return r
}

// baseline returns the run without a fault, which all rows with the same load share.
func (r Row) baseline() Row { return row(r.Name, leader, nil).under(r.load) }

// Rows returns all rows.
func Rows() []Row {
	return slices.Concat(equalRows("", 25*time.Second), processRows(), diskRows(), networkRows(),
		equalRows(LongPrefix, 30*time.Minute))
}

// equalRows treat all members alike, so no other leader would be faster.
func equalRows(prefix string, lasts time.Duration) []Row {
	cpuLimit := row(prefix+"cpu-limit", leader, nil, leaderStays).lasting(lasts).under(saturatingLoad)
	cpuLimit.millicores = 50
	return []Row{
		row(prefix+"none", leader, nil, noCallFails, leaderStays).lasting(lasts), cpuLimit,
		row(prefix+"all-distant", leader, separateAll, noCallFails, leaderStays).lasting(lasts),
	}
}

func slowLeader(name string, f fault) Row {
	return row(name, leader, f, handsOverOnceAndSoon, handoverHelps, noCallFails).lasting(longer)
}

func processRows() []Row {
	const ms = time.Millisecond
	return []Row{
		row("rolling-restart", leader, restartEach, noCallFails, stopsArePrompt).lasting(0),
		row("leader-moves", leader, moveLeader),
		row("leader-replaced", leader, replace).lasting(0),
		row("follower-removed", follower, remove, allEndpointsFailNoMoreThanOnEtcd).lasting(0),
		row("leader-killed", leader, kill, noCallFailsViaHealthy),
		row("follower-killed", follower, kill),
		row("leader-pauses", leader, pause, noCallFails).lasting(3 * time.Second),
		row("leader-freezes", leader, freezeRepeatedly(300*ms, 2000*ms, usualDuration)),
		row("follower-freezes", follower, freezeRepeatedly(300*ms, 2000*ms, usualDuration)),
		slowLeader("leader-stutters", freezeRepeatedly(80*ms, 100*ms, longer)),
		row("follower-stutters", follower, freezeRepeatedly(80*ms, 100*ms, usualDuration)),
	}
}

func diskRows() []Row {
	return []Row{
		row("leader-disk-slow", leader, slowSyncs),
		row("leader-disk-stalls", leader, stallSyncs, failsATenthOfEtcd).lasting(30 * time.Second),
		row("follower-disk-stalls", follower, stallSyncs).lasting(30 * time.Second),
		row("busy-disk-stalls", follower, stallSyncs, noCallFails).lasting(35 * time.Second).under(busyLoad),
		row(LongPrefix+"leader-disk-stalls", leader, stallSyncs).lasting(5 * time.Minute).under(readingLoad),
		row(LongPrefix+"follower-disk-stalls", follower, stallSyncs).lasting(5 * time.Minute).under(readingLoad),
	}
}

func networkRows() []Row {
	distant := shape(network.Link{RoundTrip: 100 * time.Millisecond})
	return []Row{
		row("leader-vanishes", leader, unplug, noCallFailsViaHealthy),
		row("follower-vanishes", follower, unplug),
		slowLeader("leader-distant", distant),
		row("follower-distant", follower, distant),
		slowLeader("leader-link-narrow", shape(network.Link{BitsPerSecond: 2_500_000})),
		row("follower-link-narrow", follower, shape(network.Link{BitsPerSecond: 1_000_000})),
		row("leader-loses-5", leader, shape(network.Link{Loss: 0.05})),
		row("leader-loses-20", leader, shape(network.Link{Loss: 0.2})),
		row("follower-loses-20", follower, shape(network.Link{Loss: 0.2})),
		row("follower-cut-from-leader", follower, cutFromLeader),
		row("follower-cut-off", follower, cutFromLeader).lasting(20 * time.Second),
		row("follower-partitioned", follower, partition).lasting(12 * time.Second),
		row("leader-hears-no-peer", leader, dropIncoming, noCallFailsViaHealthy),
		row("no-peer-hears-follower", follower, dropOutgoing),
	}
}
