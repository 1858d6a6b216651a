package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/gates"
	"sluice/internal/text"
	"sluice/server/report/counters"
)

// largest reports the first suspect. Lagging watchers and a slow etcd member go before the load's own CPU time, and
// before a cause that has ended. Any other cause that still delays calls follows that one.
func (c *cluster) largest() *diagnosis {
	if c.resource() == "" {
		return nil
	}
	d := c.describeFirst(c.suspects)
	if other := cmp.Or(c.watchers(), c.slowEtcd()); other != nil && (d.age > 0 || c.isOwnLoad(c.suspects[0])) {
		return other
	}
	if i := slices.IndexFunc(c.suspects, suspect.delaysCalls); i > 0 && d.age > 0 {
		d.cure += " " + c.describe(c.suspects[i]).write().Headline
	}
	return d
}

// describeFirst describes the largest of some suspects, with the shares by which they were compared.
func (c *cluster) describeFirst(suspects []suspect) *diagnosis {
	first := suspects[0]
	d := c.describe(first)
	var shares []string
	for _, s := range suspects {
		name, other := s.kind, c.describe(s)
		if other.restart {
			name = "restart"
		}
		if other.members != nil {
			name += " (" + strings.Join(other.members, ", ") + ")"
		}
		shares = append(shares, name+" "+percent(s.share))
	}
	d.evidence = slices.Insert(d.evidence, 0,
		fmt.Sprintf("Waiting time by cause, with more weight on slow calls: %s.", strings.Join(shares, ", ")))
	for _, s := range suspects[1:] {
		sameRestart := d.restart && c.describe(s).restart
		if s.kind != cause.Unknown && !sameRestart && s.share >= closeRatio*first.share {
			d.doubts("%s (%s) and %s (%s) cost about as much", first.kind, percent(first.share), s.kind, percent(s.share))
		}
	}
	if first.kind == cause.Disk && c.meters(d.members[0]).CrowdedOut() {
		d.doubts("other programs take the CPU time of %s, which distorts its timings", d.members[0])
	}
	if slices.Contains(c.unmetered, c.leader) && first.kind != cause.Unknown && first.kind != cause.Leader {
		d.doubts("the leader, %s, sends no measurements", c.leader)
	}
	return d
}

// describe names a suspect's members and its cure.
func (c *cluster) describe(s suspect) *diagnosis {
	if d := c.restart(s.age); d != nil && (s.kind == cause.Network || s.kind == cause.Pause || s.kind == cause.Unknown) {
		return d
	}
	d := &diagnosis{kind: s.kind, members: s.where.leading()}
	m := c.member(d.members[0])
	d.setAge(s.age, s.slow.Longest())
	switch s.kind {
	case cause.Disk:
		c.describeDisk(d, s, m)
	case cause.CPU:
		c.describeCPU(d, s, m)
	case cause.Network:
		if former := c.formerLeaderOf(s); former != "" {
			d.fact = stating("the network between the former leader %s and its peers was the limit", former)
			d.cure = fmt.Sprintf("%s leads now. Check the links of %s.", c.leader, former)
		} else {
			c.describeNetwork(d, s)
		}
	case cause.Flood:
		describeFlood(d, m)
	case cause.Leader:
		return c.withRestart(c.describeElection(s), s.age)
	case cause.Watchers:
		d.fact = stating("events for the watchers of %s %s its CPU time", m.Name, verb{"take", "took"})
		d.cure = spreadWatchers
	case cause.Job:
		d.fact = stating("a background job (%s) %s the disk of %s busy",
			s.verdicts.leading()[0], verb{"keeps", "kept"}, text.List(d.members))
		d.cure = "Run it at a quieter time or with a longer timeout, or give the WAL its own disk with --wal-dir."
	case cause.Pause:
		d.fact = stating("requests %s while %s %s paused", wait, m.Name, is)
		d.cure = "Check its machine for swapping, a frozen container or a busy hypervisor. Until then, keep clients " +
			"and the leadership away from it."
		if p := m.Meters.Paused; p.Count > 0 {
			d.note("Pauses of %s: %.0f, of up to %s in all.", m.Name, p.Count, duration(p.Seconds))
		}
	default:
		c.describeStep(d, s, m)
	}
	return d
}

// describeStep says where the time went, if no verdict names a cause.
func (c *cluster) describeStep(d *diagnosis, s suspect, m Member) {
	step := s.verdicts.leading()[0]
	switch {
	case s.kind == cause.Setting:
		d.fact, d.cure = stating("slow calls %s at a limit (%s)", wait, step), "No limit needs raising now."
	case m.Etcd:
		d.fact, d.cure = stating("requests %s for %s, which runs etcd and reports nothing", wait, m.Name), checkEtcd
	default:
		d.fact = stating("the most time %s to the step %s on %s, for an unknown reason", verb{"goes", "went"}, step, m.Name)
		d.unsure, d.cure = true, "See docs/slow.md#slow-requests."
		if step == "reply" {
			d.fact = stating("the most time %s to the responses of %s, which include the transfer of a RangeStream",
				verb{"goes", "went"}, m.Name)
			d.cure = "Check the clients and their network."
		}
		c.noteWork(d)
	}
	d.kind = cause.Unknown
}

func (c *cluster) describeDisk(d *diagnosis, s suspect, m Member) {
	behind := m.Meters.Gates[gates.SealedBuffers].Closed
	if m.Meters.DatabaseBehind() > significant*m.Meters.DiskBusy() && m.Meters.Sync() < feltSeconds {
		d.fact = stating("the disk of the database of %s %s the limit", m.Name, is)
		d.cure = "Use a faster or dedicated disk."
		d.note("The apply stage on %s has waited %s for the database writer. A WAL sync takes only %s.",
			m.Name, duration(behind), duration(m.Meters.Sync()))
		return
	}
	disks, be, cure := "disk of "+m.Name, is, "a faster or dedicated disk."
	if len(d.members) > 1 {
		disks, be, cure = "disks of "+text.List(d.members), are, "faster or dedicated disks."
	}
	if longest := s.slow.Longest(); longest > 20*m.Meters.Sync() && (s.slow.Bursts > 1 || d.age > 0) {
		times := cmp.Or(map[float64]string{1: "once", 2: "twice"}[s.slow.Bursts], fmt.Sprintf("%.0f times", s.slow.Bursts))
		d.fact = stating("the %s stalled %s, and delayed calls by up to %s", disks, times, calls.Duration(longest))
		d.cure = "If that recurs, use " + cure
		return // the mean times would mislead
	}
	d.fact, d.cure = stating("the %s %s the limit", disks, be), "Use "+cure
	var syncs []string
	fast := 0
	for _, other := range c.members {
		took := duration(other.Meters.Sync())
		if other.Meters.Sync() == 0 {
			took = "unknown"
		}
		syncs = append(syncs, other.Name+" "+took)
		if !other.Learner && slowerRatio*other.Meters.Sync() < m.Meters.Sync() {
			fast++
		}
	}
	if 2*fast > len(c.all) && s.called.leading()[0] == m.Name {
		d.fact = stating("requests through %s %s for its disk", m.Name, wait)
		d.cure = "Take it out of the clients' endpoints, or replace the disk."
	}
	slices.Sort(syncs)
	d.note("A WAL write and sync takes on average: %s.", strings.Join(syncs, ", "))
}

// describeNetwork relies on the leader being one end of every link that a request crosses.
func (c *cluster) describeNetwork(d *diagnosis, s suspect) {
	leader, called := c.member(c.leader), s.called.leading()
	quorum := leader.Meters.Quorum.Mean()
	if quorum > 0 {
		d.note("After its own sync, %s waits %s for a quorum.", leader.Name, duration(quorum))
	}
	trip, trips := c.meters(called[0]).Requests().Mean(), c.followerRoundTrips(leader)
	if ack := c.member(called[0]).Ack; ack >= 2*feltSeconds { // the means include the time before the link became slow
		quorum, trip = c.quorumAck()-leader.Meters.Sync(), trips*ack
	}
	d.members = []string{leader.Name}
	d.fact = stating("the network between the leader %s and its peers %s the limit", leader.Name, is)
	switch busiest, n := c.worst(func(m Member) float64 { return m.Meters.Requests().Count }); {
	case quorum < significant*trip && !slices.Contains(called, leader.Name):
		// The leader has a quorum nearby. In its place, a distant member would make the same trip for its own quorum.
		d.members = append(called, leader.Name)
		d.fact = stating("the network from %s to the leader %s %s the limit", text.List(called), leader.Name, is)
		d.cure = "Send the clients to a member near the leader."
	case d.age > 0 && c.quorumAck() < quorum/2:
		d.cure = "It is faster now."
	case leader.ClientURL != "" && !busiest.Learner && n-leader.Meters.Requests().Count >= 3*significant*c.requests.Count:
		d.cure = fmt.Sprintf("Make %s the leader: it receives %s of the requests, and has to ask %s for each.",
			busiest.Name, percent(n/c.requests.Count), leader.Name)
		d.change.MoveFrom, d.change.MoveTo = leader.ClientURL, busiest.ID
		if trips == 1 && !busiest.Etcd {
			d.note("That shortens calls about leases. Puts and gets gain only if %s is nearer to another voter than to %s.",
				busiest.Name, leader.Name)
		}
	}
}

// followerRoundTrips returns how many round trips a put or get through a voter takes.
func (c *cluster) followerRoundTrips(leader Member) float64 {
	voters := slices.DeleteFunc(slices.Clone(c.all), func(m Member) bool { return m.Learner })
	if len(voters) > 3 || leader.Etcd {
		return 2
	}
	return 1
}

func describeFlood(d *diagnosis, m Member) {
	const keptShare = 0.1
	rate := counters.Ratio(m.Meters.Stages["propose"].Bytes, m.Meters.Seconds)
	limit := fmt.Sprintf("bytes-per-second=%.0fKiB", max(keptShare*rate/1024, 1))
	d.note("%s receives %.1f MiB of writes a second.", m.Name, rate/(1<<20))
	d.note("If these writes are your main load, do not limit them: add capacity instead.")
	if sender := calls.Named(m.User, m.Host); sender.User == "" {
		if m.Host != "" {
			d.client = sender.String()
			d.note("Most of them come from %s.", d.client)
		}
		d.fact = stating("a flood of writes to %s %s down other connections",
			text.List(d.members), verb{"slows", "slowed"})
		d.cure = "Find its keys with sluice usage, and limit them with sluice tune --cluster --set-rule prefix=KEY:" +
			limit + "."
		return
	}
	d.client = "the user " + text.Printable(m.User)
	d.fact = stating("the user %s %s %s with writes",
		text.Printable(m.User), verb{"floods", "flooded"}, text.List(d.members))
	d.cure = "A rate limit would protect the other clients, by rejecting most of these writes."
	if d.age == 0 { // afterwards, the rate is no longer known
		d.change.SetRule = "user=" + strconv.Quote(m.User) + ":" + limit
	}
}

const spreadWatchers = "Spread the watchers over more members, or let them watch fewer keys."

// watchers reports events that reach their watchers late.
func (c *cluster) watchers() *diagnosis {
	const lateSeconds = 0.1
	queued := func(m Member) float64 { return m.Meters.Mailboxes["watch"].Mean() }
	m, late := c.worst(func(m Member) float64 {
		if m.Meters.Behind < 2*significant*m.Meters.Seconds { // a new watcher may have read some history
			return queued(m)
		}
		return queued(m) + counters.Ratio(m.Meters.Lag, m.Meters.Stages["apply"].Items)
	})
	if late < lateSeconds {
		return nil
	}
	d := &diagnosis{kind: cause.Watchers, members: []string{m.Name}, fact: stating("watchers of %s lag", m.Name)}
	if 2*queued(m) > late {
		d.cure = spreadWatchers
		d.note("On %s, events wait %s for the watch stage.", m.Name, duration(queued(m)))
	} else {
		d.cure = "Unless they are replaying history, let their clients read faster or watch fewer keys."
		d.note("The slowest watcher of %s is %.0f revisions behind on average.", m.Name, m.Meters.Lag/m.Meters.Behind)
	}
	return d
}

const checkEtcd = "Check its disk and its link."

// slowEtcd reports an etcd member that is slow to store entries. The quorum may not need it, but its clients do.
func (c *cluster) slowEtcd() *diagnosis {
	for _, m := range c.all {
		if m.Etcd && m.Ack >= max(4*feltSeconds, c.requests.Mean()) {
			d := &diagnosis{kind: cause.Unknown, members: []string{m.Name}, cure: checkEtcd}
			d.fact = stating("writes through %s, which runs etcd and reports nothing, are slow", m.Name)
			d.note("It takes at least %s to acknowledge an entry.", duration(m.Ack))
			return d
		}
	}
	return nil
}
