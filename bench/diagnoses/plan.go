package diagnoses

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"sluice/internal/cause"
	"sluice/tests/testkit/trials"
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
	etcdDisk      fault = "slow disk of etcd"
	memoryLimit   fault = "memory limit"
	expensive     fault = "expensive client"
	logins        fault = "logins"
	none          fault = "none"
)

// The disk comes twice, because it is the usual trouble.
var faults = []fault{
	slowDisk, longLink, distantLeader, starvation, pauses, smallLimit, flood, slowWatchers, job, none,
	slowDisk, etcdDisk, memoryLimit, expensive, logins,
}

// course is how a fault goes on.
type course string

const (
	lasting      course = ""
	intermittent course = "intermittent "
	finished     course = "finished "
)

// silentMember stands for the diagnosis that a member which reports nothing is at fault.
const silentMember = "etcd"

var causes = map[fault]string{
	slowDisk: cause.Disk, longLink: cause.Network, distantLeader: cause.Network, starvation: cause.CPU,
	pauses: cause.Pause, smallLimit: cause.Setting, flood: cause.Flood, slowWatchers: cause.Watchers, job: cause.Job,
	etcdDisk: silentMember, memoryLimit: cause.Setting, expensive: cause.CPU, logins: cause.CPU,
}

// plan is one trial. Members are indexes.
type plan struct {
	fault           fault
	members, leader int
	endpoints       []int
	clients         int
	workload        string
	methods         []method // replace the workload
	saturating      bool
	etcd            []int // the members that run it

	course          course
	second          *plan         // another fault at the same time
	quiet, askAfter time.Duration // the load before the fault, and from its start until the tools are asked
	asked           int

	target int             // of the fault, or everyone
	delay  time.Duration   // a round trip, a pause, the time of a job for a MiB, or a watcher's time for a response
	syncs  []time.Duration // of slow disks, by member
	limit  string          // NAME=VALUE
	size   int             // a flood's values, or the number of watchers
	conns  int             // of a flood
	auth   bool
	costly string // the expensive client's method

	incident *incident      // nil for the faults of this file
	every    time.Duration  // between the calls of a light load; 0 is lightEvery
	deadline time.Duration  // of each call of the load; 0 for none
	right    []trials.Cause // of an incident
}

const everyone = -1

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func millis(rng *rand.Rand, low, high float64) time.Duration {
	return time.Duration(low*math.Pow(high/low, rng.Float64())) * time.Millisecond
}

// Cycle is the number of consecutive seeds that go through all situations: each fault twice, and each incident once.
var Cycle = 2*len(faults) + len(incidents)

// newPlan draws a trial.
func newPlan(seed uint64) plan {
	rng, turn := rand.New(rand.NewPCG(seed, 1)), int(seed%uint64(Cycle))
	pairs := 2 * len(faults) // of a fault and an incident; the remaining incidents follow them
	switch {
	case turn >= 2*pairs:
		return incidents[turn-pairs].newPlan(rng)
	case turn%2 == 1:
		return incidents[turn/2].newPlan(rng)
	}
	return newFaultPlan(rng, faults[turn/2%len(faults)])
}

func newFaultPlan(rng *rand.Rand, f fault) plan {
	p := plan{
		fault: f, members: pick(rng, 1, 3, 3, 3, 5),
		workload: pick(rng, "writes", "writes", "reads", "lists", "watches"), saturating: pick(rng, false, true),
	}
	if causes[p.fault] == cause.Network || p.fault == etcdDisk {
		p.members = max(p.members, 3)
	}
	p.leader, p.endpoints = rng.IntN(p.members), rng.Perm(p.members)[:pick(rng, 1, 1+rng.IntN(p.members), p.members)]
	p.drawCourse(rng)
	p.drawFault(rng)
	p.clients = pick(rng, 1, 4)
	if p.fault == smallLimit {
		p.clients = inFlight
	}
	for p.asked = rng.IntN(p.members); slices.Contains(p.etcd, p.asked); {
		p.asked = rng.IntN(p.members)
	}
	if p.fault != smallLimit && p.fault != slowWatchers && !p.auth && pick(rng, false, true) {
		for !slices.ContainsFunc(p.methods, method.concurrent) {
			p.methods = []method{drawMethod(rng), drawMethod(rng)}
		}
		p.workload = fmt.Sprint(p.methods[0].Name(), "+", p.methods[1].Name())
	}
	if (p.fault == longLink || p.fault == pauses) && p.course == lasting && pick(rng, false, true) {
		p.second = new(p)
		p.second.fault = slowDisk
		p.second.drawFault(rng)
	}
	return p
}

func (p *plan) drawCourse(rng *rand.Rand) {
	switch p.fault {
	case slowDisk:
		p.course = pick(rng, lasting, intermittent, finished)
	case longLink, pauses, expensive, etcdDisk:
		p.course = pick(rng, lasting, lasting, finished)
	}
	p.quiet, p.askAfter = millis(rng, 500, 2000), millis(rng, 2500, 4000)
	switch p.course {
	case intermittent:
		p.askAfter += time.Second
	case finished:
		p.askAfter = finishedAfter + millis(rng, 5000, 6000)
	}
}

func (p *plan) drawFault(rng *rand.Rand) {
	p.target = pick(rng, rng.IntN(p.members), p.leader, p.endpoints[0])
	switch p.fault {
	case slowDisk:
		p.syncs = make([]time.Duration, p.members)
		for _, i := range append(rng.Perm(p.members)[:rng.IntN(p.members+1)], p.target) {
			p.syncs[i] = millis(rng, 10, 200)
			if p.course == intermittent {
				p.syncs[i] = millis(rng, 300, 800)
			}
		}
	case etcdDisk:
		p.syncs, p.etcd = make([]time.Duration, p.members), rng.Perm(p.members)[:1+rng.IntN(p.members-1)]
		for _, i := range p.etcd {
			p.syncs[i] = millis(rng, 50, 300)
		}
	case memoryLimit:
		p.limit = "memory-limit=64MiB"
	case expensive:
		p.costly = pick(rng, "Txn", "Range", "RangeStream")
	case logins:
		p.auth = true
	case longLink:
		p.target, p.delay = pick(rng, everyone, p.target), millis(rng, 20, 150)
	case distantLeader:
		p.endpoints = []int{(p.leader + 1 + rng.IntN(p.members-1)) % p.members}
		p.target, p.delay = pick(rng, everyone, p.leader), millis(rng, 20, 150)
	case pauses:
		p.delay = millis(rng, 150, 500)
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
		p.size = pick(rng, 200, 5000)
		if p.size == 200 {
			p.delay = millis(rng, 1, 10)
		}
	case job:
		p.delay = millis(rng, 15, 80)
	}
}

func name(member int) string {
	if member == everyone {
		return "all"
	}
	return fmt.Sprint("m", member+1)
}

// all returns the plan of each fault.
func (p plan) all() []plan {
	if p.second == nil {
		return []plan{p}
	}
	return []plan{p, *p.second}
}

func (p plan) hits(member int) bool { return p.target == everyone || p.target == member }

// culprits returns the members that a right diagnosis may name.
func (p plan) culprits() (names []string) {
	for i := range p.members {
		culprit := p.hits(i)
		switch p.fault {
		case slowDisk:
			culprit = p.waitsForDisk(i)
		case etcdDisk:
			culprit = slices.Contains(p.etcd, i)
		case expensive, logins: // they take the cores that all members share
			culprit = true
		}
		if culprit {
			names = append(names, name(i))
		}
	}
	return names
}

// causes returns the right diagnoses. longest is the duration of the longest call.
func (p plan) causes(longest time.Duration) (right []trials.Cause) {
	switch {
	case p.incident != nil:
		right = slices.Clone(p.right)
	case p.fault == none:
		right = []trials.Cause{{Name: trials.Healthy}}
	default:
		for _, one := range p.all() {
			right = append(right, one.cause())
		}
	}
	// The members and the load share the cores, and nothing else can delay a call to a healthy cluster.
	if isHealthy(right) && len(right) == 1 && right[0].Mentions == nil && (p.saturating || longest >= slowAbove*2/3) {
		right = append(right, trials.Cause{Name: cause.CPU, Anywhere: true})
	}
	return right
}

func (p plan) cause() trials.Cause {
	c := trials.Cause{Name: causes[p.fault], Members: p.culprits()}
	c.Anywhere = p.fault != slowDisk && len(c.Members) == p.members
	c.Setting, _, _ = strings.Cut(p.limit, "=")
	c.Lasts, c.Ended = p.course == lasting, p.course == finished
	switch p.fault {
	case logins:
		c.Mentions = []string{"token"}
	case expensive:
		c.Mentions = []string{p.costly + " ", "127.0.0.1", bulk}
	}
	return c
}

// waitsForDisk reports whether a member's disk is a main cost. A request waits for the disk that completes the quorum.
// It also waits for the rest of the sync in progress, so disks that differ by less than half take turns. If a quorum
// is fast, only a called member that runs too far ahead of its own disk makes requests wait.
func (p plan) waitsForDisk(member int) bool {
	sync, quorum := p.syncs[member], slices.Sorted(slices.Values(p.syncs))[p.members/2]
	if quorum == 0 {
		return sync > 0 && slices.Contains(p.endpoints, member)
	}
	return 2*sync < 3*quorum && 2*quorum < 3*sync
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
	case slowDisk, etcdDisk:
		detail = fmt.Sprint(p.syncs)
	case expensive:
		detail += ", " + p.costly
	case smallLimit:
		detail += ", " + p.limit
	case flood:
		detail += fmt.Sprintf(", %d bytes over %d connections", p.size, p.conns)
	case slowWatchers:
		detail += fmt.Sprintf(", %d that take %v", p.size, p.delay)
	case longLink, distantLeader, pauses, job:
		detail += ", " + p.delay.String()
	}
	if p.incident != nil {
		detail += fmt.Sprintf(", %v, a call every %v with a deadline of %v", p.delay, p.every, p.deadline)
	}
	if p.second != nil {
		detail += fmt.Sprint(", and slow disk ", p.second.syncs)
	}
	return fmt.Sprintf("%s%s %s; %s leads %d; %s %s to %v", p.course, p.fault, detail, name(p.leader), p.members, load,
		p.workload, endpoints)
}
