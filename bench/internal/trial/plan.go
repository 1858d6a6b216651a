package trial

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"sluice/internal/cause"
)

// fault is what the generator does to a cluster.
type fault string

const (
	slowDisk      fault = "slow disk"
	longLink      fault = "long link"
	distantLeader fault = "distant leader"
	starvation    fault = "starved member"
	pauses        fault = "paused member"
	smallLimit    fault = "small limit"
	flood         fault = "flood"
	slowWatchers  fault = "lagging watchers"
	job           fault = "background job"
	none          fault = "none"
)

var faults = []fault{slowDisk, longLink, distantLeader, starvation, pauses, smallLimit, flood, slowWatchers, job, none}

var causes = map[fault]string{
	slowDisk: cause.Disk, longLink: cause.Network, distantLeader: cause.Network, starvation: cause.CPU,
	pauses: cause.Pause, smallLimit: cause.Setting, flood: cause.Flood, slowWatchers: cause.Watchers, job: cause.Job,
}

// plan is one trial. Members are indexes.
type plan struct {
	fault           fault
	members, leader int
	endpoints       []int
	clients         int
	workload        string
	saturating      bool

	target int             // of the fault, or everyone
	delay  time.Duration   // a round trip, a pause, the time of a job for a MiB, or a watcher's time for a response
	syncs  []time.Duration // of slow disks, by member
	limit  string          // NAME=VALUE
	size   int             // a flood's values, or the number of watchers
	conns  int             // of a flood
	auth   bool
}

const everyone = -1

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

// newPlan draws a trial. Consecutive seeds go through the faults in turn.
func newPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 1))
	millis := func(low, high float64) time.Duration {
		return time.Duration(low*math.Pow(high/low, rng.Float64())) * time.Millisecond
	}
	p := plan{
		fault: faults[seed%uint64(len(faults))], members: pick(rng, 1, 3, 3, 3, 5),
		workload: pick(rng, "writes", "writes", "reads", "lists", "watches"), saturating: pick(rng, false, true),
	}
	if causes[p.fault] == cause.Network {
		p.members = max(p.members, 3)
	}
	p.leader, p.endpoints = rng.IntN(p.members), rng.Perm(p.members)[:pick(rng, 1, 1+rng.IntN(p.members), p.members)]
	p.target = pick(rng, rng.IntN(p.members), p.leader, p.endpoints[0])
	switch p.fault {
	case slowDisk:
		p.syncs = make([]time.Duration, p.members)
		for _, i := range append(rng.Perm(p.members)[:rng.IntN(p.members+1)], p.target) {
			p.syncs[i] = millis(10, 200)
		}
	case longLink:
		p.target, p.delay = pick(rng, everyone, p.target), millis(20, 150)
	case distantLeader:
		p.endpoints = []int{(p.leader + 1 + rng.IntN(p.members-1)) % p.members}
		p.target, p.delay = pick(rng, everyone, p.leader), millis(20, 150)
	case pauses:
		p.delay = millis(150, 500)
	case smallLimit: // a limit is small only for a load that reaches it
		p.target, p.saturating = pick(rng, everyone, p.endpoints[0]), true
		p.limit = pick(rng, "flight-bytes=1KiB", "batch-persist=1", "batch-persist-bytes=1", "waiting-max=4")
		switch p.workload {
		case "lists":
			p.limit = "read-budget-bytes=1KiB"
		case "reads":
			p.workload = "writes"
		}
	case flood:
		p.size, p.conns, p.auth = pick(rng, 256, 8<<10, 32<<10), pick(rng, 1, 4), pick(rng, false, true)
	case slowWatchers:
		if p.size = pick(rng, 200, 5000); p.size == 200 {
			p.delay = millis(1, 10)
		}
	case job:
		p.delay = millis(15, 80)
	}
	if p.clients = pick(rng, 1, 4); p.fault == smallLimit {
		p.clients = inFlight
	}
	return p
}

func name(member int) string {
	if member == everyone {
		return "all"
	}
	return fmt.Sprint("m", member+1)
}

func (p plan) hits(member int) bool { return p.target == everyone || p.target == member }

// culprits returns the members that a right answer may name.
func (p plan) culprits() (names []string) {
	for i := range p.members {
		if p.fault == slowDisk && p.waitsForDisk(i) || p.fault != slowDisk && p.hits(i) {
			names = append(names, name(i))
		}
	}
	return names
}

// waitsForDisk reports whether a member's disk is a main cost. A request waits for the disk of the called member and
// for that which completes the quorum, whichever is slower. It also waits for the rest of the sync in progress, so
// disks that differ by less than half take turns.
func (p plan) waitsForDisk(member int) bool {
	quorum := slices.Sorted(slices.Values(p.syncs))[p.members/2]
	costs := make([]time.Duration, p.members)
	for _, called := range p.endpoints {
		wait := max(p.syncs[called], quorum)
		near := func(d time.Duration) bool { return 2*d < 3*wait && 2*wait < 3*d }
		for i, sync := range p.syncs {
			if near(sync) && (i == called || near(quorum)) {
				costs[i] += wait
			}
		}
	}
	return costs[member] > 0 && 2*costs[member] >= slices.Max(costs)
}

func (p plan) String() string {
	var endpoints []string
	for _, i := range p.endpoints {
		endpoints = append(endpoints, name(i))
	}
	load, detail := "light", fmt.Sprint("on ", name(p.target))
	if p.saturating {
		load = "saturating"
	}
	switch p.fault {
	case slowDisk:
		detail = fmt.Sprint(p.syncs)
	case smallLimit:
		detail += ", " + p.limit
	case flood:
		detail += fmt.Sprintf(", %d bytes over %d connections", p.size, p.conns)
	case slowWatchers:
		detail += fmt.Sprintf(", %d that take %v", p.size, p.delay)
	case longLink, distantLeader, pauses, job:
		detail += ", " + p.delay.String()
	}
	return fmt.Sprintf("%s %s; %s leads %d; %s %s to %v", p.fault, detail, name(p.leader), p.members, load, p.workload,
		endpoints)
}
