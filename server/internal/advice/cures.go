package advice

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/text"
	"sluice/tracing"
)

// largest reports the first suspect. Lagging watchers and a silent member go before a lack of CPU time that the members
// cause themselves, and before a cause that has ended.
func (c *cluster) largest() *Advice {
	if c.resource() == "" {
		return c.watchers()
	}
	s, judged := c.suspects[0], c.record.Total(calls.Judged)
	a := c.describe(s)
	if other := cmp.Or(c.watchers(), c.silentMember()); other != nil && !other.Unsure &&
		(a.Ended > 0 || s.kind == CPU && !c.crowdedOut(s)) {
		return other
	}
	if 10*s.slow.Seconds < judged.Seconds && judged.Seconds > s.seconds && (s.share < significantTight || a.Ended > 0) {
		return nil // the time went elsewhere, such as to a limit that no setting raises
	}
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
	if len(c.suspects) > 1 && c.suspects[1].weight >= closeRatio*s.weight && !a.Unsure {
		a.Unsure = true
		a.Summary = fmt.Sprintf("Not sure: %s and %s cost about as much; %s", s.kind, c.suspects[1].kind,
			lowerFirst(a.Summary))
	}
	if slices.Contains(c.unmetered, c.leader) && !a.Unsure && s.kind != Unknown {
		a.Unsure = true
		a.Summary = fmt.Sprintf("Not sure: the leader, %s, sends no meters; %s", c.leader, lowerFirst(a.Summary))
	}
	return a
}

// describe names a suspect's members and its cure.
func (c *cluster) describe(s suspect) *Advice {
	a := &Advice{Bottleneck: s.kind, Members: s.where.leading()}
	m := c.member(a.Members[0])
	a.setAge(s.age, s.slow.Longest())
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
		a.Summary = "Events for the watchers of " + m.Name + a.tense(" take", " took") + " its CPU time. " +
			spreadWatchers
	case Job:
		a.Summary = fmt.Sprintf("A background job (%s) %s the disk of %s busy. Run it at a quieter time or with a "+
			"longer timeout, or give the WAL its own disk with --wal-dir.",
			s.verdicts.leading()[0], a.tense("keeps", "kept"), and(a.Members))
	case Pause:
		a.Summary = fmt.Sprintf("Requests %s while %s %s paused. Check its machine for swapping, a frozen container "+
			"or a busy hypervisor. Until then, keep clients and the leadership away from it.",
			a.tense("wait", "waited"), m.Name, a.is())
		if p := m.Meters.Paused; p.Count > 0 {
			a.note("Pauses of %s: %.0f, of up to %s in all.", m.Name, p.Count, duration(p.Seconds))
		}
	case Unknown:
		which := "does not respond"
		if m.Etcd {
			which = "runs etcd and reports nothing"
		}
		a.Summary = fmt.Sprintf("Requests %s for %s, which %s. %s",
			a.tense("wait", "waited"), m.Name, which, checkSilent)
	default:
		a.Summary = "Requests have waited for a leader. See the members' logs for the cause."
	}
	return a.withAge()
}

// setAge notes that a cause has ended, unless its next calls could still be in flight.
func (a *Advice) setAge(age, longestCall float64) {
	if a.Ended = 0; age > max(endedAfter, longestCall+1) {
		a.Ended = age
	}
}

func (a *Advice) tense(present, past string) string {
	if a.Ended > 0 {
		return past
	}
	return present
}

func (a *Advice) is() string { return a.tense("is", "was") }

// withAge adds the age of a cause that has ended to the first sentence.
func (a *Advice) withAge() *Advice {
	if first := Headline(*a); a.Ended > 0 {
		a.Summary = fmt.Sprintf("%s, %s.%s", first[:len(first)-1], calls.Ago(a.Ended), a.Summary[len(first):])
	}
	return a
}

// lowerFirst makes a sentence continue another one.
func lowerFirst(sentence string) string {
	if strings.HasPrefix(sentence, "CPU") {
		return sentence
	}
	return strings.ToLower(sentence[:1]) + sentence[1:]
}

func (a *Advice) note(format string, args ...any) {
	a.Evidence = append(a.Evidence, fmt.Sprintf(format, args...))
}

func (c *cluster) describeDisk(a *Advice, s suspect, m Member) {
	fast := 0
	for _, other := range c.members {
		if !other.Learner && slowerRatio*other.Meters.sync() < m.Meters.sync() {
			fast++
		}
	}
	disks, is, cure := "The disk of "+m.Name, a.is(), "Use a faster or dedicated disk."
	if len(a.Members) > 1 {
		disks, is, cure = "The disks of "+and(a.Members), a.tense("are", "were"), "Use faster or dedicated disks."
	}
	switch longest := s.slow.Longest(); {
	case 2*s.slow.Seconds > s.seconds && longest > 20*m.Meters.sync() && (s.slow.Bursts > 1 || a.Ended > 0):
		times := cmp.Or(map[float64]string{1: "once", 2: "twice"}[s.slow.Bursts],
			fmt.Sprintf("%.0f times", s.slow.Bursts))
		a.Summary = fmt.Sprintf("%s stalled %s, and delayed calls by up to %s. If that recurs, %s",
			disks, times, calls.Duration(longest), lowerFirst(cure))
		return // the mean times would mislead
	case len(a.Members) == 1 && 2*fast > len(c.all) && s.called.leading()[0] == m.Name:
		a.Summary = fmt.Sprintf("Requests through %s %s for its disk. Take it out of the clients' endpoints, "+
			"or replace the disk.", m.Name, a.tense("wait", "waited"))
	default:
		a.Summary = disks + " " + is + " the limit. " + cure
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
	subject, is := "CPU time on "+and(a.Members), a.is()
	worker, expensive := c.noteWork(a)
	switch stage := m.Meters.busiestStage(); {
	case s.verdicts[tracing.VerdictPassword] >= max(significant*s.weight, s.verdicts["read"]+s.verdicts["apply"]) &&
		!m.Meters.crowdedOut():
		subject, cure = "Password hashing on "+and(a.Members), "Let the clients reuse their tokens, or add cores."
	case expensive && explains(worker.Work, s) &&
		!worker.Meters.crowdedOut() && !m.Meters.crowdedOut() && why != tracing.VerdictThrottled:
		a.setAge(max(worker.Work.Age, s.age), s.slow.Longest())
		worker.Work.User = "" // the evidence has it
		subject, is = "Expensive "+describeWork(worker.Work)+" to "+worker.Name, a.tense("are", "were")
		cure = "Split that client's ranges and transactions, or let it send fewer."
	case why == tracing.VerdictThrottled:
		state, cure = "throttled by its cgroup", "Raise the container's CPU limit."
	case why == tracing.VerdictGC && share >= significant:
		state, cure = "held up by garbage collection", "Add cores, or raise GOGC or GOMEMLIMIT."
	case share < starved && m.Meters.busy(stage) >= saturated:
		cure = "Use faster cores, or send less work."
		a.note("The %s stage, which runs on one core, is busy %s of the time.", stage, percent(m.Meters.busy(stage)))
	}
	a.Summary = subject + " " + is + " the limit. " + cure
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
	trip := c.meters(called[0]).Requests().mean()
	if ack := c.member(called[0]).Ack; ack >= 2*feltSeconds { // the means include the time before the link became slow
		wait, trip = c.quorumAck()-leader.Meters.sync(), 2*ack
	}
	a.Members = []string{leader.Name}
	a.Summary = "The network between the leader " + leader.Name + " and its peers " + a.is() + " the limit. "
	switch busiest, n := c.worst(func(m Member) float64 { return m.Meters.Requests().Count }); {
	case 2*s.verdicts[cause.Network] < s.weight:
		a.Unsure, a.Summary = true, "Not sure: requests "+a.tense("wait", "waited")+
			" for other members, or for the network between them."
	case wait < significant*trip && !slices.Contains(called, leader.Name):
		// The leader has a quorum nearby. In its place, a distant member would make the same trip for its own quorum.
		a.Members = append(called, leader.Name)
		a.Summary = fmt.Sprintf("The network from %s to the leader %s %s the limit. Send the clients to a member near "+
			"the leader.", and(called), leader.Name, a.is())
	case a.Ended > 0 && c.quorumAck() > 0 && c.quorumAck() < wait/2:
		a.Summary += "It is faster now."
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
		a.Summary = fmt.Sprintf("A flood of writes to %s %s down other connections. Find its keys with sluice usage, "+
			"and limit them with sluice tune --cluster --set-rule prefix=KEY:%s.", and(a.Members),
			a.tense("slows", "slowed"), limit)
		return
	}
	a.Summary = fmt.Sprintf("The user %s %s %s with writes. A rate limit would protect the other clients, by "+
		"rejecting most of these writes.", text.Printable(m.User), a.tense("floods", "flooded"), and(a.Members))
	if a.Ended == 0 { // afterwards, the rate is no longer known
		a.rule = "user=" + strconv.Quote(m.User) + ":" + limit
	}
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
