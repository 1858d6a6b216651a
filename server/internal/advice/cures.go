package advice

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice/internal/cause"
	"sluice/internal/text"
	"sluice/tracing"
)

// largest reports the first suspect. Lagging watchers go before a lack of CPU time that the members cause themselves.
func (c *cluster) largest() *Advice {
	if w := c.watchers(); c.resource() == "" || w != nil && c.resource() == CPU && !c.crowdedOut(c.suspects[0]) {
		return w
	}
	s := c.suspects[0]
	a := c.describe(s)
	var shares []string
	for _, s := range c.suspects {
		where := strings.Join(c.describe(s).Members, ", ")
		shares = append(shares, fmt.Sprintf("%s (%s) %s", s.kind, where, percent(s.share)))
	}
	var called []string
	for _, m := range c.judged {
		called = append(called, m.Name)
	}
	slices.Sort(called)
	a.Evidence = slices.Insert(a.Evidence, 0,
		fmt.Sprintf("Share of the request time on %s: %s.", and(called), strings.Join(shares, ", ")))
	if len(c.suspects) > 1 && c.weight(c.suspects[1]) >= closeRatio*c.weight(s) && !a.Unsure {
		a.Unsure = true
		a.Summary = fmt.Sprintf("Not sure: %s and %s cost about as much. %s", s.kind, c.suspects[1].kind, a.Summary)
	}
	if slices.Contains(c.unmetered, c.leader) && !a.Unsure {
		a.Unsure = true
		a.Summary = fmt.Sprintf("Not sure: the leader, %s, sends no meters. %s", c.leader, a.Summary)
	}
	return a
}

// describe names a suspect's members and its cure.
func (c *cluster) describe(s suspect) *Advice {
	a := &Advice{Bottleneck: s.kind, Members: s.where.leading()}
	m := c.member(a.Members[0])
	switch s.kind {
	case Disk:
		c.describeDisk(a, s, m)
	case CPU:
		c.describeCPU(a, s, m)
	case Network:
		c.describeNetwork(a, s)
	case Flood:
		describeFlood(a, m)
	case Watchers:
		a.Summary = "Events for the watchers of " + m.Name + " take its CPU time. " + spreadWatchers
	case Job:
		a.Summary = fmt.Sprintf("A background job (%s) keeps the disk of %s busy. Run it at a quieter time or with a "+
			"longer timeout, or give the WAL its own disk with --wal-dir.", s.verdicts.leading()[0], and(a.Members))
	case Pause:
		a.Summary = fmt.Sprintf("Requests wait while %s is paused. Check its machine for swapping, a frozen container "+
			"or a busy hypervisor. Until then, keep clients and the leadership away from it.", m.Name)
		if p := m.Meters.Paused; p.Count > 0 {
			a.note("Pauses of %s: %.0f, of up to %s in all.", m.Name, p.Count, duration(p.Seconds))
		}
	default:
		a.Summary = "Requests have waited for a leader. See the members' logs for the cause."
	}
	return a
}

func (a *Advice) note(format string, args ...any) {
	a.Evidence = append(a.Evidence, fmt.Sprintf(format, args...))
}

func (c *cluster) describeDisk(a *Advice, s suspect, m Member) {
	a.Summary = "The disk of " + m.Name + " is the limit. Use a faster or dedicated disk."
	fast := 0
	for _, other := range c.members {
		if !other.Learner && slowerRatio*other.Meters.sync() < m.Meters.sync() {
			fast++
		}
	}
	if len(a.Members) > 1 {
		a.Summary = "The disks of " + and(a.Members) + " are the limit. Use faster or dedicated disks."
	} else if 2*fast > len(c.members)+len(c.unmetered) && s.called.leading()[0] == m.Name {
		a.Summary = "Requests through " + m.Name + " wait for its disk. Take it out of the clients' endpoints, " +
			"or replace the disk."
	}
	var syncs []string
	for _, other := range c.members {
		syncs = append(syncs, other.Name+" "+duration(other.Meters.sync()))
	}
	slices.Sort(syncs)
	a.note("A WAL write and sync takes on average: %s.", strings.Join(syncs, ", "))
	if behind := m.Meters.databaseBehind(); behind >= 2*significant {
		a.note("The apply stage on %s waits for the database writer %s of the time.", m.Name, percent(behind))
	}
}

// crowdedOut reports whether other programs take the CPU of a suspect's member.
func (c *cluster) crowdedOut(s suspect) bool { return c.meters(s.where.leading()[0]).crowdedOut() }

func (c *cluster) describeCPU(a *Advice, s suspect, m Member) {
	share, why := m.Meters.CPU.Starved()
	state, cure := "ready to run but waiting for a CPU", "Add cores, or move other work off the machine."
	switch stage, step := m.Meters.busiestStage(), s.verdicts.leading()[0]; {
	case why == tracing.VerdictThrottled:
		state, cure = "throttled by its cgroup", "Raise the container's CPU limit."
	case why == tracing.VerdictGC && share >= significant:
		state, cure = "held up by garbage collection", "Add cores, or raise GOGC or GOMEMLIMIT."
	case share < starved && m.Meters.busy(stage) >= saturated:
		cure = "Use faster cores, or send less work."
		a.note("The %s stage, which runs on one core, is busy %s of the time.", stage, percent(m.Meters.busy(stage)))
	case share < starved && (step == "read" || step == "apply"):
		cure = "The requests are expensive to " + step + ": split large ranges and transactions."
	}
	a.Summary = "CPU time on " + and(a.Members) + " is the limit. " + cure
	if m.Meters.CPU.Procs > 0 {
		a.note("%s was %s %s of the time, and used %s of its %d CPUs.",
			m.Name, state, percent(share), percent(m.Meters.cpuUsed()), m.Meters.CPU.Procs)
	}
}

// describeNetwork relies on the leader being one end of every link that a request crosses.
func (c *cluster) describeNetwork(a *Advice, s suspect) {
	leader, called := c.member(c.leader), s.called.leading()
	wait := leader.Meters.Quorum.mean()
	if wait > 0 {
		a.note("After its own sync, %s waits %s for a quorum.", leader.Name, duration(wait))
	}
	a.Members = []string{leader.Name}
	a.Summary = "The network between the leader " + leader.Name + " and its peers is the limit. "
	switch busiest, n := c.worst(func(m Member) float64 { return m.Meters.Requests().Count }); {
	case 2*s.verdicts[cause.Network] < s.seconds:
		a.Unsure, a.Summary = true, "Not sure: requests wait for other members, or for the network between them."
	case wait < significant*c.meters(called[0]).Requests().mean() && !slices.Contains(called, leader.Name):
		// The leader has a quorum nearby. In its place, a distant member would make the same trip for its own quorum.
		a.Members = append(called, leader.Name)
		a.Summary = fmt.Sprintf("The network from %s to the leader %s is the limit. Send the clients to a member near "+
			"the leader.", and(called), leader.Name)
	case leader.ClientURL != "" && !busiest.Learner && n-leader.Meters.Requests().Count >= 3*significant*c.requests.Count:
		a.Summary += fmt.Sprintf("Make %s the leader: it receives %s of the requests, and has to ask %s for each.",
			busiest.Name, percent(n/c.requests.Count), leader.Name)
		a.moveFrom, a.moveTo = leader.ClientURL, busiest.ID
	default:
		a.Summary += "Keep the leader near a majority. More concurrent requests raise throughput."
	}
}

func describeFlood(a *Advice, m Member) {
	const keptShare = 0.1
	rate := ratio(m.Meters.Stages["propose"].Bytes, m.Meters.Seconds)
	limit := fmt.Sprintf("bytes-per-second=%.0fKiB", max(keptShare*rate/1024, 1))
	a.note("%s receives %.1f MiB of writes a second.", m.Name, rate/(1<<20))
	a.note("If these writes are your main load, do not limit them: add cores or a faster disk.")
	if m.User == "" {
		if m.Host != "" {
			a.note("Most of them come from %s.", text.Printable(m.Host))
		}
		a.Summary = fmt.Sprintf("A flood of writes to %s slows down other connections. Find its keys with sluice usage, "+
			"and limit them with sluice tune --cluster --set-rule prefix=KEY:%s.", and(a.Members), limit)
		return
	}
	a.Summary = fmt.Sprintf("The user %s floods %s with writes. A rate limit would protect the other clients, by "+
		"rejecting most of these writes.", text.Printable(m.User), and(a.Members))
	a.rule = "user=" + strconv.Quote(m.User) + ":" + limit
}

const spreadWatchers = "Spread the watchers over more members, or let them watch fewer keys."

// watchers reports events that reach their watchers late.
func (c *cluster) watchers() *Advice {
	const lateSeconds = 0.1
	queued := func(m Member) float64 { return m.Meters.Mailboxes["watch"].mean() }
	m, late := c.worst(func(m Member) float64 {
		if m.Meters.Behind < 2*significant*m.Meters.Seconds { // a new watcher may have read some history
			return queued(m)
		}
		return queued(m) + ratio(m.Meters.Lag, m.Meters.Stages["apply"].Items)
	})
	if late < lateSeconds {
		return nil
	}
	a := &Advice{Bottleneck: Watchers, Members: []string{m.Name}, Summary: "Watchers of " + m.Name + " lag. "}
	if 2*queued(m) > late {
		a.Summary += spreadWatchers
		a.note("On %s, events wait %s for the watch stage.", m.Name, duration(queued(m)))
	} else {
		a.Summary += "Unless they are replaying history, let their clients read faster or watch fewer keys."
		a.note("The slowest watcher of %s is %.0f revisions behind on average.", m.Name, m.Meters.Lag/m.Meters.Behind)
	}
	return a
}

// and lists names as in "m1, m2 and m3".
func and(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}
