// Package advice names the bottleneck of a cluster from its members' meters and settings, and the command that would
// help. It does no I/O and reads no clock.
//
// A problem among the findings comes first. Otherwise, the members' verdicts name the causes, and the advice sums them:
// those of a sample of all requests, and with more weight those of the slow calls, because operators ask about the tail.
// It names the largest cause with its members, and says that it is not sure if the next one is close. If the verdicts
// name only a step, it says so and offers no cure. Beside a slow, refused or failed call, the answer is never "clients"
// or "idle".
//
// The sum has two exceptions. The pause of a member that other programs have starved counts as CPU time, and the CPU
// time of a full load is left out of the comparison with a fault.
//
// cluster.judge has the order of the rules: limits that a setting can raise come before that sum. Each rule returns a
// diagnosis, diagnosis.write makes sentences of it, and WithCapacity puts a finding before them. The tests replay
// recorded trials; see package tests/testkit/trials before you change a rule.
//
// A setting is recommended only if work measurably waits at its limit. A limit also makes work wait when the disk or
// the CPU behind it is saturated. Raising it then only moves the queue, so the resource is reported instead. The
// exceptions are a disk that has bandwidth to spare for larger syncs, and a tightened watch mailbox: moving that queue
// is what lets writes finish sooner.
//
// A wait matters from 15% of the request time, or 5% at a limit that is tighter than its default. A mailbox between two
// stages otherwise counts only for the time in which it is full and the next stage is idle.
package advice

import (
	"cmp"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/internal/text"
)

// Bottleneck is the kind of limit that a cluster has reached.
type Bottleneck string

// The kinds of bottleneck.
const (
	Setting  Bottleneck = cause.Setting
	Disk     Bottleneck = cause.Disk
	Job      Bottleneck = cause.Job
	CPU      Bottleneck = cause.CPU
	Pause    Bottleneck = cause.Pause
	Network  Bottleneck = cause.Network
	Flood    Bottleneck = cause.Flood
	Watchers Bottleneck = cause.Watchers
	Leader   Bottleneck = cause.Leader // there is none, or requests have waited for one
	Unknown  Bottleneck = cause.Unknown
	Clients  Bottleneck = "clients" // the cluster could serve more than it is asked for
	Idle     Bottleneck = "idle"    // too little load to judge
)

// Advice is the result of Advise.
type Advice struct {
	Bottleneck  Bottleneck `json:"bottleneck"`
	Summary     string     `json:"summary"`
	Evidence    []string   `json:"evidence"`
	Setting     string     `json:"setting,omitempty"`
	Recommended string     `json:"recommended,omitempty"` // value for Setting; empty if it is a matter of policy
	Command     string     `json:"command,omitempty"`     // makes the change; see WithCommand
	Steps       []Step     `json:"steps,omitempty"`       // if Command cannot reach all members; see WithSteps
	Keep        string     `json:"keep,omitempty"`        // how to keep the change across restarts
	Seconds     float64    `json:"window_s"`              // length of the measured load
	Members     []string   `json:"members,omitempty"`     // where the cause is; for a network, the ends of the link
	Unsure      bool       `json:"unsure,omitempty"`      // evidence is missing, or another cause is as likely
	Ended       float64    `json:"ended_s,omitempty"`     // the time since the cause has ended; 0 while it lasts
	Culprit     string     `json:"culprit,omitempty"`     // the line of Evidence about the most expensive calls

	// Members up to 0.8.0 report none of these.
	Headline     string         `json:"headline,omitempty"`      // the sentence of Summary that names the cause, if one does
	Finding      condition.Kind `json:"finding,omitempty"`       // the kind of the finding with which Summary begins
	SlowestTrace *calls.Trace   `json:"slowest_trace,omitempty"` // of the interval, if any was exported

	// Concern is set if the clients have nothing to wait for, but something still needs a look. Members up to 0.9.0 do
	// not report it.
	Concern Concern `json:"concern,omitempty"`

	// Client is set if one client's calls are the cause, as in "the user app at 10.0.0.9". Prefix is that of its keys, if
	// it is known and may be shown.
	Client string `json:"client,omitempty"`
	Prefix string `json:"prefix,omitempty"`
	// Undo takes back the change of Command.
	Undo string `json:"undo,omitempty"`

	named            []namedMember // for the findings, which have only IDs
	rare             bool          // see diagnosis
	current          string        // the value of Setting
	rule             string        // an admission rule to set
	moveFrom, moveTo string        // the leader's client URL, and the ID of a better leader
}

type namedMember struct{ id, name string }

// Member is one member's part of the input.
type Member struct {
	Name     string
	Leader   bool
	Meters   *Meters           // of the interval to judge; nil for a member that reports none
	Settings map[string]string // current values, spelled as in sluice tune
	Ceilings map[string]int64  // the largest values that fit the member's memory limit
	Tracing  bool              // it exports spans

	ID, ClientURL string
	Learner       bool
	Host, User    string // of the client that has sent it nearly all bytes, if one has

	Calls     *calls.Record // which can reach back further than Meters; nil for a member that keeps none
	Work      calls.Work
	Election  calls.Election
	Restarted float64 // its uptime, if it has restarted within the interval; otherwise 0
	Etcd      bool
	Ack       float64 // the least time in which it has lately acknowledged an entry; 0 if that is unknown
}

const (
	// requestsMin and inFlightMin are the least load that is judged: in total, and on average at a time.
	requestsMin = 50
	inFlightMin = 0.05
	// requestSecondsMin is the total request time from which fewer requests are judged too, because they are slow.
	requestSecondsMin = 2
	// significant is the share of the request time from which a wait matters. At a limit that is tighter than its
	// default, less counts: such a limit also shrinks batches, which costs more than the wait shows.
	significant      = 0.15
	significantTight = 0.05
)

// Advise judges a cluster's load. hasLeader says whether a leader is known now.
func Advise(members []Member, hasLeader bool) Advice {
	c := newCluster(members)
	c.rank()
	d := c.withRejections(c.judge(hasLeader))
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
		if w := c.watchers(); w != nil && d.kind != Watchers {
			d.evidence = append(d.evidence, w.evidence...)
		}
		d.note("Load: %.0f requests in %s, %s each on average, %.1f in flight.",
			n, duration(c.seconds), duration(c.requests.mean()), c.inFlight())
	}
	c.noteTracing(d)
	if len(c.unmetered) > 0 {
		d.note("No measurements from %s (unreachable, etcd, or an older Sluice), so calls to these members are not counted.",
			strings.Join(c.unmetered, ", "))
	}
	a := d.write()
	a.Seconds = c.seconds
	if len(a.Members) > 0 {
		a.current = c.member(a.Members[0]).Settings[a.Setting]
	}
	for _, m := range members {
		a.named = append(a.named, namedMember{m.ID, m.Name})
	}
	return a
}

// checkClients ends an answer that has found no limit in the members.
const checkClients = "If the clients wait longer than shown below, check them and their network: the transfer of " +
	"requests and responses is not timed."

// judge returns the diagnosis of the first rule that has one.
func (c *cluster) judge(hasLeader bool) *diagnosis {
	if !hasLeader {
		return &diagnosis{
			kind: Leader, fact: stating("the cluster has no leader"),
			cure: "No setting will help: check that a majority of the members is running and connected.",
		}
	}
	admitted := c.admitted()
	rules := []func() *diagnosis{
		c.refusals, admitted.gates, admitted.smallBatches, c.backendCommits, admitted.linger, c.revocations,
		c.contention, c.tracingCost, c.largest, c.watchers, c.requestGate, c.slowEtcd, c.remainder, c.unfeltDisk,
		c.clients,
	}
	if c.requests.Count < requestsMin && c.requests.Seconds < requestSecondsMin ||
		c.inFlight() < inFlightMin && c.resource() == "" {
		rules = []func() *diagnosis{
			c.refusals, c.revocations, c.contention, c.watchers, c.slowEtcd, c.remainder, c.unfeltDisk, idle,
		}
	}
	for _, rule := range rules {
		if d := rule(); d != nil {
			return d
		}
	}
	panic("advice: the last rule has no diagnosis")
}

func (c *cluster) clients() *diagnosis {
	d := &diagnosis{
		kind: Clients, fact: stating("nothing is slow"),
		cure: "The cluster could serve more concurrent requests than it receives. " + checkClients,
	}
	if m, busy := c.worst(func(m Member) float64 { return m.Meters.diskBusy() }); busy >= saturated {
		d.note("The disk of %s is saturated, with %s for a sync, but requests hardly wait for it.",
			m.Name, duration(m.Meters.sync()))
	} else {
		d.note("Requests do not wait significantly at any limit, and no disk or CPU is saturated.")
	}
	return d
}

func idle() *diagnosis {
	return &diagnosis{
		kind: Idle, fact: stating("nothing is slow, and there is too little load to find a bottleneck"),
		cure: "Ask again under load, for example during sluice bench. " + checkClients,
	}
}

// cluster is the input with its totals.
type cluster struct {
	all              []Member
	members          []Member // those with meters
	record           calls.Record
	leader           string
	unmetered        []string
	seconds          float64
	requests, writes Timing
	judged           []Member  // those whose clients' waiting is ranked
	suspects         []suspect // the largest first
	ownLoad          float64   // the share of the CPU time that was left out of them
}

func newCluster(members []Member) *cluster {
	c := &cluster{all: members}
	c.record, _ = Experience(members)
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
		c.requests, c.writes = c.requests.add(requests, 1), c.writes.add(m.Meters.Writes, 1)
		longest, weighted = max(longest, m.Meters.Seconds), weighted+requests.Count*m.Meters.Seconds
	}
	// The members' intervals can differ. Those of the members that serve the load count.
	c.seconds = cmp.Or(ratio(weighted, c.requests.Count), longest)
	return c
}

func (c *cluster) inFlight() float64 { return ratio(c.requests.Seconds, c.seconds) }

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
func (c *cluster) total(gate string) (sum Gate) {
	for _, m := range c.members {
		sum = sum.add(m.Meters.Gates[gate], 1)
	}
	return sum
}

func ratio(a, b float64) float64 {
	if b <= 0 {
		return 0
	}
	return a / b
}
