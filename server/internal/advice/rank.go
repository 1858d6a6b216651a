package advice

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"sluice/internal/calls"
	"sluice/internal/cause"
)

const (
	// feltSeconds is the cost per request from which a cause matters even though nothing is saturated.
	feltSeconds = 5e-3
	// slowQuorum is the mean time from which a link matters under load.
	slowQuorum = 1e-3
	// slowWeight is how much more the time of a slow call counts.
	slowWeight = 4
	// slowSecondsMin is the total time of slow calls from which their cause deserves a cure.
	slowSecondsMin = 1
	// endedAfter is the time in seconds without a cause after which it has ended.
	endedAfter = 3
	// queueMin is the number of requests in flight from which the cluster is under load.
	queueMin = 3
	// rankedShareMin is the least share of the explained waiting that a cause must have.
	rankedShareMin = 0.2
	// closeRatio is how large the second cause must be, relative to the first, to leave a doubt.
	closeRatio = 0.67
	// slowerRatio is by how much some members must be slower than the others to be judged alone.
	slowerRatio = 3
)

// wait is time that one member's clients have lost to one cause.
type wait struct {
	kind                   Bottleneck
	verdict, where, called string
	seconds, age           float64
	slow                   calls.Group // if it comes from the record, and not from the survey
}

// tally is seconds by name.
type tally map[string]float64

// leading returns the names with at least half of the largest value, the largest first.
func (t tally) leading() []string {
	names := slices.SortedFunc(maps.Keys(t), func(a, b string) int {
		return cmp.Or(cmp.Compare(t[b], t[a]), cmp.Compare(a, b))
	})
	for len(names) > 1 && 2*t[names[len(names)-1]] < t[names[0]] {
		names = names[:len(names)-1]
	}
	return names
}

// suspect is the sum of the waits of one kind.
type suspect struct {
	kind                    Bottleneck
	seconds, share          float64
	weight, age             float64
	slow                    calls.Group
	verdicts, where, called tally
}

// resource returns the largest cause other than a limit, or "" if none matters.
func (c *cluster) resource() Bottleneck {
	if len(c.suspects) == 0 {
		return ""
	}
	return c.suspects[0].kind
}

// rank sets the suspects.
func (c *cluster) rank() {
	c.judged = c.slowest()
	var waits []wait
	var total float64
	for _, m := range c.judged {
		waits, total = append(waits, c.waits(m)...), total+waited(m)
	}
	for _, m := range c.members {
		waits = append(waits, c.slowWaits(m, m.Meters.Calls)...)
	}
	c.suspects = slices.DeleteFunc(c.suspect(waits), func(s suspect) bool { return !c.matters(s) })
	var explained float64
	for _, s := range c.suspects {
		explained += max(s.seconds, s.slow.Seconds)
	}
	for i, s := range c.suspects {
		c.suspects[i].share = ratio(max(s.seconds, s.slow.Seconds), max(total, explained))
	}
}

// suspect returns the main causes, the largest first. Waits at limits are left to the rules that know which
// setting to raise. A wait without a cause counts if it is for a member that reports nothing.
func (c *cluster) suspect(waits []wait) (ranked []suspect) {
	byKind := map[Bottleneck][]wait{}
	for _, w := range waits {
		if w.kind != Setting && (w.kind != Unknown || slices.Contains(c.unmetered, w.where)) && w.weight() > 0 &&
			w.where != cause.Unknown { // a member that has been removed needs no cure
			byKind[w.kind] = append(byKind[w.kind], w)
		}
	}
	for _, list := range byKind {
		ranked = append(ranked, sumUp(list))
	}
	// A saturating load is CPU-bound whenever no fault delays it, so waits for a CPU are discounted. The discount is
	// larger once a fault has ended, because those waits keep growing and would soon hide it.
	discount, explained := 0.5, 0.0
	if slices.ContainsFunc(ranked, func(s suspect) bool { return s.kind != CPU && s.age > endedAfter && c.matters(s) }) {
		discount = 0.9
	}
	for i, s := range ranked {
		if s.kind == CPU && !c.crowdedOut(s) && !c.endedWork(s) {
			ranked[i].weight -= discount*s.seconds + (s.weight-s.seconds)/2
		}
		explained += ranked[i].weight
	}
	ranked = slices.DeleteFunc(ranked, func(s suspect) bool { return s.weight < rankedShareMin*explained })
	slices.SortFunc(ranked, func(a, b suspect) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.kind, b.kind))
	})
	return ranked
}

func (w wait) weight() float64 { return w.seconds + slowWeight*w.slow.Seconds }

// sumUp adds waits of one kind. Its age covers the newest quarter of their weight. If slow calls
// have most of the weight, only they count.
func sumUp(waits []wait) suspect {
	s := suspect{kind: waits[0].kind, verdicts: tally{}, where: tally{}, called: tally{}}
	for _, w := range waits {
		s.seconds, s.weight = s.seconds+w.seconds, s.weight+w.weight()
		s.verdicts[w.verdict] += w.weight()
		s.where[w.where] += w.weight()
		s.called[w.called] += w.weight()
		if w.slow.Count > 0 {
			s.slow = s.slow.Add(w.slow)
		}
	}
	timed := slices.DeleteFunc(slices.Clone(waits),
		func(w wait) bool { return w.slow.Count == 0 && 2*s.seconds <= s.weight })
	slices.SortFunc(timed, func(a, b wait) int { return cmp.Compare(a.age, b.age) })
	var newer float64
	for _, w := range timed {
		if s.age, newer = w.age, newer+w.weight(); 4*newer >= s.weight {
			break
		}
	}
	return s
}

// slowWaits returns the verdicts of a member's slow calls, and its pauses.
func (c *cluster) slowWaits(m Member, r calls.Record) (waits []wait) {
	for _, g := range r.Groups {
		w := wait{verdict: g.Name, where: cmp.Or(g.Where, m.Name), called: m.Name, age: g.Age, slow: g}
		switch g.Outcome {
		case calls.Paused:
			w.verdict, w.slow.Seconds = "follower", max(unseen(m.Meters), g.Seconds)
		case calls.Judged:
		default:
			continue
		}
		waits = append(waits, c.explain(w))
	}
	return waits
}

// slowest returns the members whose requests take the longest. Clients with a fixed number of requests in flight wait
// all the time at a fast member too, which would hide a slow one.
func (c *cluster) slowest() []Member {
	var total float64
	for _, m := range c.members {
		total += waited(m)
	}
	mean := func(m Member) float64 { return ratio(waited(m), m.Meters.Requests().Count) }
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
func unseen(m *Meters) float64 {
	const running = 0.05 // a pause is measured from the last tick before it
	pause := max(m.Paused.mean()-running, 0)
	return ratio(m.Requests().Count, m.Seconds) * m.Paused.Count * pause * pause / 2
}

// waits divides the time of a member's requests among its causes.
func (c *cluster) waits(m Member) []wait {
	waits := []wait{
		c.explain(wait{
			verdict: "follower", where: m.Name, called: m.Name, seconds: unseen(m.Meters),
			age: m.Meters.Calls.Total(calls.Paused).Age,
		}),
		{
			kind: Leader, where: m.Name, called: m.Name, age: m.Meters.Calls.Total(calls.Slow).Age,
			seconds: m.Meters.Gates["no-leader"].Wait + m.Meters.Gates["leader-change"].Wait,
		},
	}
	blame, sampled := c.blame(m)
	for key, seconds := range blame {
		verdict, where, _ := strings.Cut(key, " ")
		waits = append(waits, c.explain(wait{
			verdict: verdict, where: cmp.Or(where, m.Name), called: m.Name, age: m.Meters.Ages[key],
			seconds: seconds * ratio(m.Meters.Requests().Seconds, sampled),
		}))
	}
	return waits
}

// blame returns a member's verdicts and their sum. For an older member, or a load too short to be sampled, it estimates
// them from the mean times.
func (c *cluster) blame(m Member) (blame tally, sum float64) {
	for _, seconds := range m.Meters.Blame {
		sum += seconds
	}
	all, writes := m.Meters.Requests().Seconds, m.Meters.Writes
	if sum >= significant*all {
		return m.Meters.Blame, sum
	}
	disk := min(writes.Seconds, writes.Count*m.Meters.sync()*(1+m.Meters.diskBusy()))
	quorum := min(writes.Seconds-disk, writes.Count*c.quorumWait())
	return tally{"fsync": disk, "quorum": quorum, "consensus": all - disk - quorum}, all
}

// explain uses the meters to find the cause of a wait whose verdict names only a step.
func (c *cluster) explain(w wait) wait {
	w.kind = Bottleneck(cause.Of(w.verdict))
	if m := c.meters(w.where); w.kind == Pause {
		// A stopped process does not wait for a CPU, so it can have starved only for the rest of the time.
		share, why := m.CPU.Starved()
		if share >= 1-ratio(m.Paused.Seconds, m.Seconds)/4 && m.crowdedOut() ||
			why != cause.CPU && share >= significant ||
			m.Crowded > 0 && c.slowSeconds(CPU, w.where) > c.slowSeconds(Pause, w.where) {
			w.kind, w.verdict = CPU, why
		}
	}
	if (w.kind == Flood || w.kind == Watchers) && c.meters(w.where).crowdedOut() { // any load is too much for that member
		w.kind = CPU
	}
	if w.kind != Unknown || w.where == cause.Unknown || slices.Contains(c.unmetered, w.where) {
		return w
	}
	remote := w.verdict == "forward" || w.verdict == "quorum" || w.verdict == "barrier"
	switch busiest, pressure := c.worst(cpuPressure); {
	case !remote && c.meters(w.where).databaseBehind() >= 2*significant:
		w.kind = Disk
	case pressure >= 1:
		w.kind, w.where = CPU, busiest.Name
	case remote:
		w.kind = Network
	case w.verdict == "apply":
		w.kind = CPU
	}
	return w
}

// slowSeconds returns the time of the slow calls whose verdicts name a cause on a member.
func (c *cluster) slowSeconds(kind Bottleneck, where string) (sum float64) {
	for _, g := range c.record.Groups {
		if g.Outcome == calls.Judged && g.Where == where && cause.Of(g.Name) == string(kind) {
			sum += g.Seconds
		}
	}
	return sum
}

// matters reports whether a cause has made calls slow, or clients feel it, or it is a saturated resource.
func (c *cluster) matters(s suspect) bool {
	var requests Timing
	for _, m := range c.judged {
		requests = requests.add(m.Meters.Requests(), 1)
	}
	m, loaded := c.meters(s.where.leading()[0]), c.inFlight() >= queueMin
	switch _, pressure := c.worst(cpuPressure); {
	case s.slow.Seconds >= slowSecondsMin || s.seconds >= feltSeconds*requests.Count,
		slices.ContainsFunc(c.members, func(m Member) bool { return m.Meters.Felt[string(s.kind)] > 0.9 }):
		return true
	case s.kind == Disk:
		return m.diskBusy() >= saturated || m.databaseBehind() >= 2*significant ||
			loaded && 2*s.seconds >= requests.Seconds
	case s.kind == CPU:
		return loaded && pressure >= 1
	case s.kind == Network || s.kind == Unknown:
		return loaded && c.quorumWait() >= slowQuorum
	}
	return s.seconds >= 2*significant*requests.Seconds && (s.kind != Pause || m.Paused.Count > 1)
}

// member returns the named member, with empty meters if it has reported none.
func (c *cluster) member(name string) Member {
	m := Member{Name: name}
	if i := slices.IndexFunc(c.all, func(m Member) bool { return m.Name == name }); i >= 0 {
		m = c.all[i]
	}
	m.Meters = cmp.Or(m.Meters, &Meters{})
	return m
}

func (c *cluster) meters(name string) *Meters { return c.member(name).Meters }
