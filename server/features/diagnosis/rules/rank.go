package rules

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
)

const (
	feltSeconds = counters.FeltSeconds
	// slowWeight is how much more the time of a slow call counts.
	slowWeight = 4
	// slowSecondsMin is the total time of slow calls from which their cause deserves a cure.
	slowSecondsMin = 1
	// endedAfter is the time in seconds without a cause after which it has ended.
	endedAfter = 3
	// queueMin is the number of requests in flight from which the cluster is under load.
	queueMin = 3
	// rankedShareMin is the least share of the waiting that a cause must have.
	rankedShareMin = 0.2
	// closeRatio is how large the second cause must be, relative to the first, to leave a doubt.
	closeRatio = 0.67
	// slowerRatio is by how much some members must be slower than the others to be judged alone.
	slowerRatio = 3
)

// loss is time that one member's clients have lost to one verdict.
type loss struct {
	verdict, where, called string
	seconds, age           float64
	slow                   calls.Group // if it comes from the record, and not from the survey
}

func (l loss) weight() float64 { return l.seconds + slowWeight*l.slow.Seconds }

// tally is seconds by name.
type tally map[string]float64

// leading returns the names with at least half of the largest value, the largest first.
func (t tally) leading() []string {
	names := slices.SortedFunc(maps.Keys(t), func(a, b string) int {
		return cmp.Or(cmp.Compare(t[b], t[a]), cmp.Compare(a, b))
	})
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return 2*t[name] < t[names[0]] })
}

// suspect is the sum of the losses with one cause.
type suspect struct {
	kind                    string
	seconds                 float64 // by the survey
	weight, share           float64 // by which suspects are compared
	age                     float64
	slow                    calls.Group
	verdicts, where, called tally
}

// delaysCalls reports whether a cause lasts, and has made more than a few calls slow.
func (s suspect) delaysCalls() bool { return s.age <= endedAfter && s.slow.Seconds >= slowSecondsMin }

// resource returns the largest cause other than a limit, or "" if none matters.
func (c *cluster) resource() string {
	if len(c.suspects) == 0 {
		return ""
	}
	return c.suspects[0].kind
}

// rank sets the suspects. Waits at limits are left to the rules that know which setting to raise.
func (c *cluster) rank() {
	c.judged = c.slowest()
	var losses []loss
	for _, m := range c.judged {
		losses = append(losses, c.surveyed(m)...)
	}
	for _, m := range c.members {
		losses = append(losses, slowLosses(m, m.recentCalls())...)
	}
	losses = slices.DeleteFunc(losses, func(l loss) bool { return c.causeOf(l) == cause.Setting })
	c.suspects = slices.DeleteFunc(c.sumByCause(losses), func(s suspect) bool { return !c.matters(s) })
	// A full load waits for the CPUs whenever nothing else delays it. That must not hide a fault that has ended, or that
	// has delayed a few calls by much.
	if i := slices.IndexFunc(c.suspects, c.isOwnLoad); i >= 0 && slices.ContainsFunc(c.suspects, func(s suspect) bool {
		return s.kind != cause.CPU && s.kind != cause.Unknown &&
			(s.age > endedAfter || s.slow.Seconds > c.suspects[i].slow.Seconds+slowSecondsMin)
	}) {
		c.ownLoad = c.suspects[i].share
		c.suspects = slices.Delete(c.suspects, i, i+1)
	}
}

// recentCalls returns the record of the judged interval. A new leader begins a new interval, so the calls that waited
// for it come from the whole minute.
func (m Member) recentCalls() calls.Record {
	r := m.Meters.Calls
	if m.Calls == nil {
		return r
	}
	ofElection := func(g calls.Group) bool { return cause.OfVerdict(g.Name, g.Where) == cause.Leader }
	r.Groups = slices.DeleteFunc(slices.Clone(r.Groups), ofElection)
	for _, g := range m.Calls.Groups {
		if ofElection(g) {
			r.Groups = append(r.Groups, g)
		}
	}
	return r
}

func (c *cluster) causeOf(l loss) string {
	kind := cause.OfVerdict(l.verdict, l.where)
	if kind == cause.Pause && c.meters(l.where).StarvedWhilePaused() {
		return cause.CPU
	}
	return kind
}

// sumByCause returns the main causes, the largest first.
func (c *cluster) sumByCause(losses []loss) (ranked []suspect) {
	byKind := map[string][]loss{}
	for _, l := range losses {
		if l.weight() > 0 && l.where != cause.Unknown { // a member that has been removed needs no cure
			kind := c.causeOf(l)
			byKind[kind] = append(byKind[kind], l)
		}
	}
	var total float64
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		s := sumUp(kind, byKind[kind])
		ranked, total = append(ranked, s), total+s.weight
	}
	for i, s := range ranked {
		ranked[i].share = s.weight / total
	}
	slices.SortStableFunc(ranked, func(a, b suspect) int { return cmp.Compare(b.weight, a.weight) })
	return slices.DeleteFunc(ranked, func(s suspect) bool {
		return s.share < min(rankedShareMin, ranked[0].share) && !s.delaysCalls()
	})
}

// sumUp adds losses with one cause. Its age covers the newest quarter of their weight. If slow calls have most of the
// weight, only they count.
func sumUp(kind string, losses []loss) suspect {
	s := suspect{kind: kind, verdicts: tally{}, where: tally{}, called: tally{}}
	for _, l := range losses {
		s.seconds += l.seconds
		s.weight += l.weight()
		s.verdicts[l.verdict] += l.weight()
		s.where[cmp.Or(l.where, l.called)] += l.weight()
		s.called[l.called] += l.weight()
		if l.slow.Count > 0 {
			s.slow = s.slow.Add(l.slow)
		}
	}
	timed := slices.DeleteFunc(slices.Clone(losses),
		func(l loss) bool { return l.slow.Count == 0 && 2*s.seconds <= s.weight })
	slices.SortStableFunc(timed, func(a, b loss) int { return cmp.Compare(a.age, b.age) })
	var newer float64
	for _, l := range timed {
		s.age = l.age
		newer += l.weight()
		if 4*newer >= s.weight {
			break
		}
	}
	return s
}

// slowLosses returns the verdicts of a member's slow calls, and its pauses.
func slowLosses(m Member, r calls.Record) (losses []loss) {
	for _, g := range r.Groups {
		l := loss{verdict: g.Name, where: g.Where, called: m.Name, age: g.Age, slow: g}
		switch g.Outcome {
		case calls.Paused:
			l.verdict, l.slow.Seconds = "follower", max(unseen(m.Meters), g.Seconds)
			losses = append(losses, l)
		case calls.Judged:
			losses = append(losses, l)
		}
	}
	return losses
}

// slowest returns the members whose requests take the longest. Clients with a fixed number of requests in flight wait
// all the time at a fast member too, which would hide a slow one.
func (c *cluster) slowest() []Member {
	var total float64
	for _, m := range c.members {
		total += waited(m)
	}
	mean := func(m Member) float64 { return counters.Ratio(waited(m), m.Meters.Requests().Count) }
	_, longest := c.worst(func(m Member) float64 {
		if waited(m) < significant*total {
			return 0
		}
		return mean(m)
	})
	return slices.DeleteFunc(slices.Clone(c.members), func(m Member) bool { return slowerRatio*mean(m) <= longest })
}

// waited returns the time of all requests to a member.
func waited(m Member) float64 { return m.Meters.Requests().Seconds + unseen(m.Meters) }

// unseen estimates how long requests have waited in the sockets of a member that did not run.
func unseen(m *counters.Counters) float64 {
	const running = 0.05 // a pause is measured from the last tick before it
	pause := max(m.Paused.Mean()-running, 0)
	return counters.Ratio(m.Requests().Count, m.Seconds) * m.Paused.Count * pause * pause / 2
}

// surveyed divides the time of a member's requests among the verdicts of its survey.
func (c *cluster) surveyed(m Member) []loss {
	losses := []loss{{
		verdict: "follower", where: m.Name, called: m.Name, seconds: unseen(m.Meters),
		age: m.Meters.Calls.Total(calls.Paused).Age,
	}}
	blame := m.Meters.Blame
	var sampled float64
	for _, key := range slices.Sorted(maps.Keys(blame)) {
		sampled += blame[key]
	}
	leaderless := m.Meters.Gates["no-leader"].Wait + m.Meters.Gates["leader-change"].Wait
	for _, key := range slices.Sorted(maps.Keys(blame)) {
		verdict, where, _ := strings.Cut(key, " ")
		seconds := blame[key] * counters.Ratio(m.Meters.Requests().Seconds, sampled)
		losses = append(losses, loss{
			verdict: verdict, where: where, called: m.Name, age: m.Meters.Ages[key], seconds: seconds,
		})
		if cause.OfVerdict(verdict, where) == cause.Leader {
			leaderless -= seconds
		}
	}
	// The sample can miss waits for a leader.
	return append(losses, loss{
		verdict: "consensus", called: m.Name, age: m.Meters.Calls.Total(calls.Slow).Age, seconds: max(leaderless, 0),
	})
}

// matters reports whether a cause has made calls slow, or clients feel it, or it limits a load that could be higher.
func (c *cluster) matters(s suspect) bool {
	var requests metrics.Timing
	for _, m := range c.judged {
		requests = requests.Add(m.Meters.Requests(), 1)
	}
	m, loaded := c.meters(s.where.leading()[0]), c.inFlight() >= queueMin
	switch _, pressure := c.worst(cpuPressure); {
	case s.slow.Seconds >= slowSecondsMin || s.seconds > feltSeconds*requests.Count,
		slices.ContainsFunc(c.members, func(m Member) bool { return m.Meters.Felt[s.kind] > 0.9 }):
		return true
	case s.kind == cause.Disk:
		return m.DiskBusy() >= saturated || loaded && 2*s.seconds >= requests.Seconds
	case s.kind == cause.CPU:
		return loaded && pressure >= 1
	case s.kind == cause.Network:
		return loaded && 2*s.seconds >= requests.Seconds
	}
	return s.kind != cause.Unknown && s.seconds >= 2*significant*requests.Seconds &&
		(s.kind != cause.Pause || m.Paused.Count > 1)
}

// member returns the named member, with empty meters if it has reported none.
func (c *cluster) member(name string) Member {
	m := Member{Name: name}
	if i := slices.IndexFunc(c.all, func(m Member) bool { return m.Name == name }); i >= 0 {
		m = c.all[i]
	}
	m.Meters = cmp.Or(m.Meters, &counters.Counters{})
	return m
}

func (c *cluster) meters(name string) *counters.Counters { return c.member(name).Meters }
