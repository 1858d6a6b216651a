package diagnoses

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/tests/testkit/trials"
)

// incident is a situation that operators meet, with its own recipe and right diagnoses. Its cluster has three or five
// members, and its load is light unless draw says otherwise.
type incident struct {
	name fault
	// draw completes the plan, including its right diagnoses.
	draw      func(p *plan, rng *rand.Rand)
	configure func(c *cluster, member int) error            // before the member starts; may be nil
	prepare   func(ctx context.Context, f *injection) error // before the load; may be nil
	begin     func(ctx context.Context, f *injection) error

	links   bool // it needs proxies between the members
	ifFelt  bool // it is scored only if the clients feel it
	failing bool // calls keep failing, so the status must not be OK
	hasSpan bool // the manual names a span for it, so the critical path is scored
	untimed bool // the delay is outside the calls that a member times, so they get no verdict
}

const bigDelete fault = "delete of 300,000 keys"

var incidents = slices.Concat(elections, outages, resources, clientFaults, harmless, rejections, restarts)

func (i *incident) newPlan(rng *rand.Rand) plan {
	p := plan{
		fault: i.name, incident: i, members: pick(rng, 3, 3, 3, 5), clients: pick(rng, 1, 6),
		workload: pick(rng, "writes", "writes", "reads", "kubernetes"), every: pick(rng, lightEvery, 17*time.Millisecond),
		deadline: pick(rng, time.Second, 5*time.Second), quiet: millis(rng, 500, 2000), askAfter: millis(rng, 2500, 4000),
	}
	p.leader, p.endpoints = rng.IntN(p.members), rng.Perm(p.members)
	p.target, p.asked = p.leader, rng.IntN(p.members)
	i.draw(&p, rng)
	return p
}

// useThreeMembers is for an incident that needs just three, or whose load five would not bear on one machine.
func (p *plan) useThreeMembers(rng *rand.Rand) {
	p.members, p.endpoints = 3, rng.Perm(3)
	p.leader, p.target, p.asked = p.leader%3, p.target%3, p.asked%3
}

// other returns a member besides the given one.
func (p *plan) other(rng *rand.Rand, member int) int {
	return (member + 1 + rng.IntN(p.members-1)) % p.members
}

func anywhere[Name ~string](name Name) trials.Cause {
	return trials.Cause{Name: string(name), Anywhere: true}
}

func on[Name ~string](what Name, member int) trials.Cause {
	return trials.Cause{Name: string(what), Members: []string{name(member)}}
}

// drawElection plans a fault of the leader that lasts longer than an election takes, and ends before the tools are
// asked.
func drawElection(p *plan, rng *rand.Rand) {
	p.delay, p.saturating = millis(rng, 2500, 5000), pick(rng, false, false, false, true)
	p.askAfter = p.delay + millis(rng, 2000, 5000)
	p.endpoints = pick(rng, p.endpoints, []int{p.other(rng, p.leader)})
	p.right = []trials.Cause{{Name: cause.Leader, Anywhere: true, Mentions: []string{name(p.leader) + " to "}}}
}

var elections = []incident{
	{name: "leader is cut off and returns", links: true, ifFelt: true, draw: drawElection, begin: isolateForAWhile},
	{name: "leader can only receive for a while", links: true, ifFelt: true, draw: drawElection, begin: muteForAWhile},
	{name: "leader hangs and restarts", ifFelt: true, draw: drawElection, begin: freezeAndRestart},
	{name: "leader hangs and resumes", ifFelt: true, begin: freezeAndResume, draw: func(p *plan, rng *rand.Rand) {
		drawElection(p, rng)
		p.right = append(p.right, on(cause.Pause, p.target))
	}},
	{name: "election, then a planned transfer", ifFelt: true, begin: hangAndTransfer, draw: drawElection},
	{name: "followers hang and resume", ifFelt: true, begin: freezeFollowers, draw: func(p *plan, rng *rand.Rand) {
		drawElection(p, rng)
		p.endpoints, p.right = []int{p.leader}, []trials.Cause{anywhere(cause.Leader)}
		for i := range p.members {
			if i != p.leader {
				p.right = append(p.right, on(cause.Pause, i))
			}
		}
	}},
	{name: "leader's machine dies", links: true, begin: powerOff, draw: func(p *plan, rng *rand.Rand) {
		p.asked, p.askAfter = p.other(rng, p.target), millis(rng, 4000, 6000)
		p.right = []trials.Cause{on(condition.Unreachable, p.target), anywhere(cause.Leader)}
	}},
	{name: "follower is cut off and returns", links: true, ifFelt: true, begin: isolateForAWhile,
		draw: func(p *plan, rng *rand.Rand) {
			drawElection(p, rng)
			p.target = p.other(rng, p.leader)
			p.endpoints = pick(rng, rng.Perm(p.members), []int{p.target})
			p.right = []trials.Cause{anywhere(cause.Leader), on(cause.Network, p.target)}
			p.right[0].Mentions = []string{name(p.target) + " had no leader"}
		}},
}

var outages = []incident{
	{name: "follower is cut off", links: true, failing: true, begin: isolate, draw: func(p *plan, rng *rand.Rand) {
		p.target, p.askAfter = p.other(rng, p.leader), millis(rng, 4000, 6000)
		p.right = []trials.Cause{on(condition.Unreachable, p.target), anywhere(cause.Leader), on(cause.Network, p.target)}
		if p.asked == p.target {
			p.right[0] = anywhere(condition.NoLeader)
		}
	}},
	{name: "quorum is lost", failing: true, begin: killMajority, draw: func(p *plan, rng *rand.Rand) {
		p.asked, p.askAfter = pick(rng, p.leader, p.other(rng, p.leader)), millis(rng, 4000, 6000)
		p.right = []trials.Cause{anywhere(condition.NoLeader), anywhere(cause.Leader)}
	}},
	{name: "follower is down, and the other's disk slow", hasSpan: true, begin: killAndSlowSyncs,
		draw: func(p *plan, rng *rand.Rand) {
			p.useThreeMembers(rng)
			p.target = p.other(rng, p.leader)
			slow := 3 - p.leader - p.target
			p.asked, p.syncs = pick(rng, p.leader, slow), make([]time.Duration, 3)
			p.syncs[slow] = millis(rng, 50, 200)
			p.right = []trials.Cause{on(cause.Disk, slow), on(condition.Unreachable, p.target)}
		}},
	{name: "NOSPACE", failing: true, configure: withFlags("--quota-backend-bytes=4194304"), begin: fillDatabase,
		draw: func(p *plan, _ *rand.Rand) { p.right = []trials.Cause{anywhere(condition.Alarm)} }},
	{name: "connection limit", failing: true, configure: limitFiles, begin: openConnections,
		draw: func(p *plan, rng *rand.Rand) {
			p.target = rng.IntN(p.members)
			p.right = []trials.Cause{on(condition.Connections, p.target)}
		}},
	{name: "every write exceeds its deadline", links: true, failing: true, hasSpan: true, begin: lengthenLinks,
		draw: func(p *plan, rng *rand.Rand) {
			p.target, p.delay, p.workload = everyone, millis(rng, 110, 150), "writes"
			p.endpoints, p.deadline = []int{p.other(rng, p.leader)}, 200*time.Millisecond
			p.askAfter, p.right = millis(rng, 7000, 8000), []trials.Cause{anywhere(cause.Network)}
		}},
}

var resources = []incident{
	{name: "peers lose packets", links: true, ifFelt: true, hasSpan: true, begin: losePackets,
		draw: func(p *plan, _ *rand.Rand) {
			p.target, p.right = everyone, []trials.Cause{anywhere(cause.Network)}
		}},
	{name: "peers' links are full", links: true, ifFelt: true, hasSpan: true, begin: fillLinks,
		draw: func(p *plan, rng *rand.Rand) {
			p.target, p.deadline = rng.IntN(p.members), 5*time.Second
			p.right = []trials.Cause{anywhere(cause.Network), on(cause.Flood, p.target)}
		}},
	{name: "database's volume is slow", ifFelt: true, hasSpan: true, configure: slowDatabase, begin: writeMuch,
		draw: func(p *plan, rng *rand.Rand) {
			p.useThreeMembers(rng)
			p.target, p.delay, p.askAfter = rng.IntN(p.members), millis(rng, 1500, 2000), millis(rng, 13000, 15000)
			p.endpoints, p.deadline = []int{p.target}, 5*time.Second
			p.right = []trials.Cause{on(cause.Disk, p.target)}
		}},
	{name: bigDelete, ifFelt: true, hasSpan: true, configure: withFlags(largeTxns), prepare: writeKeys, begin: deleteKeys,
		draw: func(p *plan, rng *rand.Rand) {
			p.useThreeMembers(rng)
			p.size, p.every, p.target = 300_000, lightEvery, rng.IntN(p.members)
			p.right = []trials.Cause{{Name: cause.CPU, Anywhere: true, Mentions: []string{"DeleteRange ", bulk}}}
		}},
	{name: "lease with 100,000 keys expires", ifFelt: true, hasSpan: true, configure: withFlags(largeTxns),
		prepare: writeKeys, begin: renewOnce, draw: func(p *plan, rng *rand.Rand) {
			p.useThreeMembers(rng)
			p.size, p.every, p.askAfter = 100_000, lightEvery, bigLeaseTTL*time.Second+millis(rng, 2000, 4000)
			p.right = []trials.Cause{{Name: cause.CPU, Anywhere: true, Mentions: []string{"keys of an expired lease"}}}
		}},
}

// drawThinLink plans a client that waits for its own link. A member that does not time the transfer must say so.
func drawThinLink(p *plan, rng *rand.Rand) {
	p.target, p.askAfter = rng.IntN(p.members), millis(rng, 4500, 6000)
	p.right = []trials.Cause{{Name: trials.Healthy, Mentions: []string{"transfer"}}}
}

var clientFaults = []incident{
	{name: "TLS handshake for each call", ifFelt: true, untimed: true, configure: listenWithTLS, begin: shakeHands,
		draw: func(p *plan, rng *rand.Rand) {
			p.target = rng.IntN(p.members)
			p.right = []trials.Cause{anywhere(cause.CPU), {Name: trials.Healthy, Vague: true}}
		}},
	{name: "transactions contend for one key", untimed: true, begin: contendForKey, draw: func(p *plan, _ *rand.Rand) {
		p.right = []trials.Cause{{Name: trials.Healthy, Vague: true}}
	}},
	{name: "thin link to a client of Range", links: true, untimed: true, draw: drawThinLink, prepare: writeList,
		begin: overThinLink(list)},
	{name: "thin link to a client of RangeStream", links: true, draw: drawThinLink, prepare: writeList,
		begin: overThinLink(streamList)},
	{name: "thin link to a client of large puts", links: true, untimed: true, draw: drawThinLink,
		begin: overThinLink(putLargeValue)},
}

var healthy = trials.Cause{Name: trials.Healthy}

var harmless = []incident{
	{name: "healthy under kube-apiserver's load", begin: func(context.Context, *injection) error { return nil },
		draw: func(p *plan, _ *rand.Rand) {
			p.workload, p.every, p.right = "kubernetes", time.Second/120, []trials.Cause{healthy}
		}},
	{name: "healthy with locks, watches and a backup", prepare: writeList, begin: lockAndBackUp,
		draw: func(p *plan, _ *rand.Rand) { p.workload, p.right = "watches", []trials.Cause{healthy} }},
	{name: "healthy with port probes", configure: listenWithTLS, begin: probePorts, draw: func(p *plan, rng *rand.Rand) {
		p.target, p.right = rng.IntN(p.members), []trials.Cause{healthy}
	}},
	{name: "leadership is transferred", begin: transferLeadership, draw: func(p *plan, rng *rand.Rand) {
		p.target, p.right = p.other(rng, p.leader), []trials.Cause{healthy, anywhere(cause.Leader)}
	}},
	{name: "stall of one disk that delays nobody", begin: stallOnce, draw: func(p *plan, rng *rand.Rand) {
		p.target, p.syncs = rng.IntN(p.members), make([]time.Duration, p.members)
		p.syncs[p.target] = millis(rng, 300, 2000)
		p.askAfter = millis(rng, 800, 4000)
		p.right = []trials.Cause{healthy, on(condition.Slow, p.target)}
	}},
}
