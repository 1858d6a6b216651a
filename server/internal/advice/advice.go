// Package advice names the bottleneck of a cluster from its members' meters and settings, and the setting to change
// if one would help. It does no I/O and reads no clock.
//
// A setting is recommended only if work measurably waits at its limit. A limit also makes work wait when the disk or
// the CPU behind it is saturated. Raising it then only moves the queue, so the resource is reported instead. The
// exception is a tightened watch mailbox: moving that queue is what lets writes finish sooner.
//
// A wait matters from 15% of the request time, or 5% at a limit that is tighter than its default. A mailbox between two
// stages otherwise counts only for the time in which it is full and the next stage is idle.
package advice

import (
	"cmp"
	"fmt"
	"strings"
)

// Bottleneck is the kind of limit that a cluster has reached.
type Bottleneck string

// The kinds of bottleneck. Only Setting comes with a change to make.
const (
	Setting Bottleneck = "setting"
	Disk    Bottleneck = "disk"
	CPU     Bottleneck = "cpu"
	Network Bottleneck = "network"
	Clients Bottleneck = "clients" // the cluster could serve more than it is asked for
	Leader  Bottleneck = "leader"  // there is none, or requests have waited for one
	Idle    Bottleneck = "idle"    // too little load to judge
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
}

// Member is one member's part of the input.
type Member struct {
	Name     string
	Leader   bool
	Meters   *Meters           // of the interval to judge; nil for a member that reports none
	Settings map[string]string // current values, spelled as in sluice tune
	Ceilings map[string]int64  // the largest values that fit the member's memory limit
	Tracing  bool              // it exports spans
}

const (
	// requestsMin and inFlightMin are the least load that is judged: in total, and on average at a time.
	requestsMin = 50
	inFlightMin = 0.05
	// requestSecondsMin is the total request time from which fewer requests are judged too, because they are slow.
	requestSecondsMin = 10
	// significant is the share of the request time from which a wait matters. At a limit that is tighter than its
	// default, less counts: such a limit also shrinks batches, which costs more than the wait shows.
	significant      = 0.15
	significantTight = 0.05
)

// Advise judges a cluster. hasLeader says whether a leader is known now.
func Advise(members []Member, hasLeader bool) Advice {
	c := newCluster(members)
	a := c.judge(hasLeader)
	a.Seconds = c.seconds
	if n := c.requests.Count; n > 0 {
		a.Evidence = append(a.Evidence, c.gateNotes()...)
		a.Evidence = append(a.Evidence, fmt.Sprintf("Load: %.0f requests in %s, %s each on average, %.1f in flight.",
			n, duration(c.seconds), duration(c.requests.mean()), c.inFlight()))
	}
	if note := c.tracingNote(); note != "" {
		a.Evidence = append(a.Evidence, note)
	}
	if len(c.unmetered) > 0 {
		a.Evidence = append(a.Evidence, "No meters from "+strings.Join(c.unmetered, ", ")+
			" (unreachable, etcd, or an older Sluice).")
	}
	if a.Evidence == nil {
		a.Evidence = []string{}
	}
	return a
}

func (c *cluster) judge(hasLeader bool) Advice {
	if !hasLeader {
		return Advice{Bottleneck: Leader, Summary: "The cluster has no leader. No setting will help: " +
			"check that a majority of the members is running and connected."}
	}
	admitted := c.admitted()
	rules := []func() *Advice{
		admitted.elections, c.refusals, admitted.gates, admitted.smallBatches, c.backendCommits, admitted.linger,
		c.revocations, c.tracingCost, admitted.resource, c.requestGate,
	}
	if c.requests.Count < requestsMin && c.requests.Seconds < requestSecondsMin || c.inFlight() < inFlightMin {
		rules = []func() *Advice{c.refusals, c.revocations, c.idle}
	}
	for _, rule := range rules {
		if a := rule(); a != nil {
			return *a
		}
	}
	return Advice{
		Bottleneck: Clients,
		Summary: "The clients are the limit. No setting will help: the cluster could serve more concurrent " +
			"requests than it receives.",
		Evidence: []string{"Requests do not wait significantly at any limit, and no disk or CPU is saturated."},
	}
}

func (c *cluster) idle() *Advice {
	return &Advice{Bottleneck: Idle, Summary: "There is too little load to find a bottleneck. " +
		"Ask again under load, for example during sluice bench."}
}

// cluster is the input with its totals.
type cluster struct {
	members          []Member // those with meters
	unmetered        []string
	seconds          float64
	requests, writes Timing
}

func newCluster(members []Member) *cluster {
	c := &cluster{}
	var longest, weighted float64
	for _, m := range members {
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
