package advice

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"sluice/internal/cause"
)

const (
	// feltSeconds is the cost per request from which a cause matters even though nothing is saturated.
	feltSeconds = 5e-3
	// slowSync and slowQuorum are the mean times from which a disk and a link matter under load.
	slowSync, slowQuorum = 2e-3, 1e-3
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
	seconds                float64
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
	verdicts, where, called tally
}

// resource returns the largest cause other than a limit, or "" if none matters.
func (c *cluster) resource() Bottleneck {
	if len(c.suspects) == 0 {
		return ""
	}
	return c.suspects[0].kind
}

// rank sets the suspects. Waits at limits are left to the rules that know which setting to raise.
func (c *cluster) rank() {
	c.judged = c.slowest()
	byKind := map[Bottleneck]*suspect{}
	var total, explained float64
	for _, m := range c.judged {
		total += waited(m)
		for _, w := range c.waits(m) {
			if w.kind == Setting || w.kind == cause.Unknown || w.seconds <= 0 {
				continue
			}
			s := cmp.Or(byKind[w.kind], &suspect{kind: w.kind, verdicts: tally{}, where: tally{}, called: tally{}})
			byKind[w.kind], s.seconds, explained = s, s.seconds+w.seconds, explained+w.seconds
			s.verdicts[w.verdict] += w.seconds
			s.where[w.where] += w.seconds
			s.called[w.called] += w.seconds
		}
	}
	for _, s := range byKind {
		if s.share = min(ratio(s.seconds, total), 1); s.seconds >= rankedShareMin*explained && c.matters(s) {
			c.suspects = append(c.suspects, *s)
		}
	}
	slices.SortFunc(c.suspects, func(a, b suspect) int {
		return cmp.Or(cmp.Compare(c.weight(b), c.weight(a)), cmp.Compare(a.kind, b.kind))
	})
}

// weight halves the waiting for CPUs that the load itself keeps busy. Clients that send as fast as they can spend all
// the time there that no fault takes.
func (c *cluster) weight(s suspect) float64 {
	if s.kind == CPU && !c.crowdedOut(s) {
		return s.seconds / 2
	}
	return s.seconds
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
		c.explain(wait{Pause, "follower", m.Name, m.Name, unseen(m.Meters)}),
		{Leader, "", m.Name, m.Name, m.Meters.Gates["no-leader"].Wait + m.Meters.Gates["leader-change"].Wait},
	}
	blame, sampled := c.blame(m)
	for key, seconds := range blame {
		verdict, where, _ := strings.Cut(key, " ")
		if where == cause.Unknown { // a member that has been removed needs no cure
			continue
		}
		seconds *= ratio(m.Meters.Requests().Seconds, sampled)
		waits = append(waits, c.explain(wait{Bottleneck(cause.Of(verdict)), verdict, cmp.Or(where, m.Name), m.Name, seconds}))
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
	if m := c.meters(w.where); w.kind == Pause {
		// A stopped process does not wait for a CPU, so it can have starved only for the rest of the time.
		share, why := m.CPU.Starved()
		if share >= 1-ratio(m.Paused.Seconds, m.Seconds)/4 && m.crowdedOut() || why != cause.CPU && share >= significant {
			w.kind, w.verdict = CPU, why
		}
	}
	if (w.kind == Flood || w.kind == Watchers) && c.meters(w.where).crowdedOut() { // any load is too much for that member
		w.kind = CPU
	}
	if w.kind != cause.Unknown {
		return w
	}
	remote := w.verdict == "forward" || w.verdict == "quorum" || w.verdict == "barrier"
	bySync := slices.SortedFunc(slices.Values(c.members), func(a, b Member) int {
		return cmp.Compare(a.Meters.sync(), b.Meters.sync())
	})
	deciding := bySync[len(bySync)/2] // its sync completes a quorum
	switch busiest, pressure := c.worst(cpuPressure); {
	case !remote && c.meters(w.where).databaseBehind() >= 2*significant:
		w.kind = Disk
	case w.verdict == "quorum" && !deciding.Leader && deciding.Meters.sync() >= max(slowSync, c.quorumWait()/3):
		w.kind, w.where = Disk, deciding.Name
	case pressure >= 1:
		w.kind, w.where = CPU, busiest.Name
	case remote:
		w.kind = Network
	case w.verdict == "apply":
		w.kind = CPU
	}
	return w
}

// matters reports whether clients feel a cause, or it is a saturated resource.
func (c *cluster) matters(s *suspect) bool {
	var requests float64
	for _, m := range c.judged {
		requests += m.Meters.Requests().Count
	}
	m := c.meters(s.where.leading()[0])
	switch _, pressure := c.worst(cpuPressure); s.kind {
	case Disk:
		return m.diskBusy() >= saturated || m.databaseBehind() >= 2*significant || m.sync() >= feltSeconds ||
			s.seconds >= 2*feltSeconds*requests || m.sync() >= slowSync && c.inFlight() >= queueMin
	case CPU:
		if pressure >= 1 && c.inFlight() >= queueMin {
			return true
		}
	case Network:
		if c.quorumWait() >= slowQuorum && c.inFlight() >= queueMin {
			return true
		}
	default:
		if s.share >= 2*significant && (s.kind != Pause || m.Paused.Count > 1) {
			return true
		}
	}
	return s.seconds >= feltSeconds*requests
}

// member returns the named member, with empty meters if it has reported none.
func (c *cluster) member(name string) Member {
	if i := slices.IndexFunc(c.members, func(m Member) bool { return m.Name == name }); i >= 0 {
		return c.members[i]
	}
	return Member{Name: name, Meters: &Meters{}}
}

func (c *cluster) meters(name string) *Meters { return c.member(name).Meters }
