package rules

import (
	"cmp"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/text"
	"sluice/server/report"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
)

const (
	// requestsMin and inFlightMin are the least load that is judged: in total, and on average at a time.
	requestsMin = counters.RequestsMin
	inFlightMin = 0.05
	// requestSecondsMin is the total request time from which fewer requests are judged too, because they are slow.
	requestSecondsMin = 2
	// significant is the share of the request time from which a wait matters. At a limit that is tighter than its
	// default, less counts: such a limit also shrinks batches, which costs more than the wait shows.
	significant      = 0.15
	significantTight = 0.05
)

// Advise judges the interval since an earlier report of the same cluster, or the report's own window if since is the
// zero Report. The result has no command.
func Advise(r, since report.Report) report.Advice {
	members := membersOf(r, since)
	a := withFindings(advise(members, r.Cluster.Leader != ""), r.Cluster.Findings, members)
	a.SlowestTrace = slowestTrace(r, since)
	return a
}

// advise judges a cluster's load. hasLeader says whether a leader is known now.
func advise(members []Member, hasLeader bool) report.Advice {
	c := newCluster(members)
	c.hasLeader = hasLeader
	c.rank()
	d := c.withRejections(c.cause())
	if d.foundNoLimit() && d.concern == "" && len(c.unmetered) > 0 {
		d.doubts("calls to %s are not counted", text.List(c.unmetered))
	}
	if c.ownLoad > 0 {
		d.note("Not compared: %s of the waiting was for CPU time, as under any full load.", percent(c.ownLoad))
	}
	c.noteElection(d)
	if calls.Attempts(c.record) > 0 {
		d.note("%s", c.record)
	}
	if starts := describeRestarts(members); starts != "" {
		d.note("%s", starts)
	}
	if n := c.requests.Count; n > 0 {
		d.evidence = append(d.evidence, c.gateNotes(d.setting)...)
		if w := c.watchers(); w != nil && d.kind != cause.Watchers {
			d.evidence = append(d.evidence, w.evidence...)
		}
		d.note("Load: %.0f requests in %s, %s each on average, %.1f in flight.",
			n, duration(c.seconds), duration(c.requests.Mean()), c.inFlight())
	}
	c.noteTracing(d)
	if len(c.unmetered) > 0 {
		d.note("No measurements from %s (unreachable, etcd, or an older Sluice), so calls to these members are not counted.",
			strings.Join(c.unmetered, ", "))
	}
	a := d.write()
	a.Seconds = c.seconds
	if len(a.Members) > 0 {
		a.Change.Current = c.member(a.Members[0]).Settings[a.Setting]
	}
	return a
}

// checkClients ends an answer that has found no limit in the members.
const checkClients = "If the clients wait longer than shown below, check them and their network: the transfer of " +
	"requests and responses is not timed."

func (c *cluster) noLeader() *diagnosis {
	if c.hasLeader {
		return nil
	}
	return &diagnosis{
		kind: cause.Leader, fact: stating("the cluster has no leader"),
		cure: "No setting will help: check that a majority of the members is running and connected.",
	}
}

func (c *cluster) clients() *diagnosis {
	d := &diagnosis{
		kind: cause.Clients, fact: stating("nothing is slow"),
		cure: "The cluster could serve more concurrent requests than it receives. " + checkClients,
	}
	if m, busy := c.worst(func(m Member) float64 { return m.Meters.DiskBusy() }); busy >= saturated {
		d.note("The disk of %s is saturated, with %s for a sync, but requests hardly wait for it.",
			m.Name, duration(m.Meters.Sync()))
	} else {
		d.note("Requests do not wait significantly at any limit, and no disk or CPU is saturated.")
	}
	return d
}

func (*cluster) idle() *diagnosis {
	return &diagnosis{
		kind: cause.Idle, fact: stating("nothing is slow, and there is too little load to find a bottleneck"),
		cure: "Ask again under load, for example during sluice bench. " + checkClients,
	}
}

// cluster is the input with its totals.
type cluster struct {
	all              []Member
	members          []Member // those with meters
	record           calls.Record
	leader           string
	hasLeader        bool
	unmetered        []string
	seconds          float64
	requests, writes metrics.Timing
	judged           []Member  // those whose clients' waiting is ranked
	suspects         []suspect // the largest first
	ownLoad          float64   // the share of the CPU time that was left out of them
}

func newCluster(members []Member) *cluster {
	c := &cluster{all: members}
	c.record, _ = experience(members)
	var longest, weighted float64
	for _, m := range members {
		if m.Leader {
			c.leader = m.Name
		}
		if m.Meters == nil {
			c.unmetered = append(c.unmetered, m.Name)
			continue
		}
		c.members = append(c.members, m)
		requests := m.Meters.Requests()
		c.requests, c.writes = c.requests.Add(requests, 1), c.writes.Add(m.Meters.Writes, 1)
		longest, weighted = max(longest, m.Meters.Seconds), weighted+requests.Count*m.Meters.Seconds
	}
	// The members' intervals can differ. Those of the members that serve the load count.
	c.seconds = cmp.Or(counters.Ratio(weighted, c.requests.Count), longest)
	return c
}

func (c *cluster) inFlight() float64 { return counters.Ratio(c.requests.Seconds, c.seconds) }

// worst returns the member with the highest score, and that score.
func (c *cluster) worst(score func(Member) float64) (worst Member, highest float64) {
	for i, m := range c.members {
		if s := score(m); i == 0 || s > highest {
			worst, highest = m, s
		}
	}
	return worst, highest
}

// total adds up a gate over all members.
func (c *cluster) total(gate string) (sum counters.Gate) {
	for _, m := range c.members {
		sum = sum.Add(m.Meters.Gates[gate], 1)
	}
	return sum
}
