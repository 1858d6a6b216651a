package rules

import (
	"fmt"
	"math"
	"strconv"

	"sluice/internal/calls"
	"sluice/internal/cause"
	"sluice/internal/loads"
	"sluice/internal/text"
	"sluice/tracing/tracer"
)

// cpuUse is what a lack of CPU time comes from.
type cpuUse int

const (
	anyWork cpuUse = iota // of the members, or of other programs
	hashing
	expensiveCalls
)

// useOf says what takes a suspect's CPU time. A member that other programs crowd out is slow at everything.
func (c *cluster) useOf(s suspect) cpuUse {
	const coreShareMin = 0.15
	m, working := c.meters(s.where.leading()[0]), s.verdicts["read"]+s.verdicts["apply"]
	worker, expensive := c.heaviestWork()
	w := worker.Work
	// Occasional lists beside another load explain nothing, unless one takes about as long as the slow calls waited.
	heavy := w.Seconds >= coreShareMin*max(w.First-w.Age, endedAfter) || 2*working >= s.weight ||
		s.slow.Count > 0 && 2*w.Seconds >= w.Count*s.slow.Longest()
	switch {
	case m.CrowdedOut() || s.verdicts.leading()[0] == tracer.VerdictThrottled:
		return anyWork
	case s.verdicts[tracer.VerdictPassword] >= max(significant*s.weight, working):
		return hashing
	case expensive && heavy:
		return expensiveCalls
	}
	return anyWork
}

// isOwnLoad reports whether a suspect is the CPU time that any load takes once nothing else limits it.
func (c *cluster) isOwnLoad(s suspect) bool {
	return s.kind == cause.CPU && c.useOf(s) == anyWork && !c.meters(s.where.leading()[0]).CrowdedOut()
}

func (c *cluster) describeCPU(d *diagnosis, s suspect, m Member) {
	worker := c.noteWork(d)
	share, _ := m.Meters.CPU.Starved()
	state, verdict, stage := "ready to run but waiting for a CPU", s.verdicts.leading()[0], m.Meters.BusiestStage()
	d.fact = stating("CPU time on %s %s the limit", text.List(d.members), is)
	switch use := c.useOf(s); {
	case use == hashing:
		d.fact = stating("password hashing on %s %s the limit", text.List(d.members), is)
		d.cure = "Let the clients reuse their tokens, or add cores."
	case use == expensiveCalls && worker.Work.Method == loads.Expiry:
		d.setAge(worker.Work.Age, s.slow.Longest())
		d.fact = stating("deleting the keys of an expired lease %s the other requests", verb{"delays", "delayed"})
		d.cure = "Attach fewer keys to one lease."
	case use == expensiveCalls:
		d.setAge(worker.Work.Age, s.slow.Longest())
		d.fact = stating("expensive %s to %s %s the limit", describeWork(worker.Work), worker.Name, are)
		d.cure = "Split that client's ranges and transactions, or let it send fewer."
		d.client, d.prefix = describeClient(worker.Work), worker.Work.Prefix
		limitReader(d, worker.Work)
	case verdict == tracer.VerdictThrottled:
		state, d.cure = "throttled by its cgroup", "Raise the container's CPU limit."
	case verdict == tracer.VerdictGC:
		state, d.cure = "held up by garbage collection", "Add cores, or raise GOGC or GOMEMLIMIT."
	case share < starved && m.Meters.Busy(stage) >= saturated:
		d.cure = "Use faster cores, or send less work."
		d.note("The %s stage, which runs on one core, is busy %s of the time.", stage, percent(m.Meters.Busy(stage)))
	case verdict == "read" || verdict == "apply": // these have not waited for a core
		d.fact = stating("the most time %s to the step %s on %s, but no call is expensive", verb{"goes", "went"},
			verdict, m.Name)
		d.unsure = true
	case !m.Meters.CrowdedOut() && c.inFlight() < queueMin && s.slow.Seconds < slowSecondsMin:
		d.doubts("the load is light, and short waits for a CPU occur on any machine")
		d.cure = checkClients
	default:
		d.cure = "Add cores, or move other work off the machine."
	}
	if m.Meters.CPU.Procs > 0 {
		d.note("%s was %s %s of the time, and used %s of its %d CPUs.",
			m.Name, state, percent(share), percent(m.Meters.CPUUsed()), m.Meters.CPU.Procs)
	}
}

// heaviestWork returns the member whose calls took the most working time, and whether each call is expensive. The
// member's Work is zero if that time is negligible.
func (c *cluster) heaviestWork() (_ Member, expensive bool) {
	m, seconds := c.worst(func(m Member) float64 {
		if m.Calls == nil || m.Work.Age > m.Calls.Seconds {
			return 0
		}
		return m.Work.Seconds
	})
	if seconds < 20*feltSeconds {
		m.Work = loads.Work{}
		return m, false
	}
	const readerCoreShare = 0.3 // from which the size of a reader's calls does not matter
	busyReader := m.Work.Read > 0 && seconds >= readerCoreShare*max(m.Work.First-m.Work.Age, endedAfter)
	return m, busyReader || seconds >= 2*feltSeconds*m.Work.Count
}

// noteWork adds the result of heaviestWork to the evidence, and returns its member.
func (c *cluster) noteWork(d *diagnosis) Member {
	m, _ := c.heaviestWork()
	w, keys, hint := m.Work, "", ""
	switch {
	case w.Count == 0:
		return m
	case w.Method == loads.Expiry:
		d.note("The most working time went to expired leases: %.0f, of %s each.", w.Count, duration(w.Seconds/w.Count))
		return m
	case w.Prefix == "":
		hint = " For their keys, ask " + m.Name + " itself, as root."
	case w.Prefix != `""`:
		keys = " for the prefix " + w.Prefix
	}
	d.culprit = fmt.Sprintf("The most working time went to %s%s: %.0f on %s, of %s each.%s",
		describeWork(w), keys, w.Count, m.Name, duration(w.Seconds/w.Count), hint)
	d.evidence = append(d.evidence, d.culprit)
	return m
}

// limitReader adds a rule that leaves a reader a tenth of its rate, but lets one of its responses pass in two seconds.
func limitReader(d *diagnosis, w loads.Work) {
	const keptShare, responseSecondsMax = 0.1, 2
	user := calls.Named(w.User, "").User // no rule can name a certificate
	subject, effect := "user="+strconv.Quote(user), "its reads"
	if user == "" {
		subject, effect = "prefix="+w.Prefix, "all reads of that prefix"
	}
	if w.Read == 0 || user == "" && (w.Prefix == "" || w.Prefix == `""`) {
		return
	}
	rate := max(keptShare*w.Read/max(w.First-w.Age, 1), w.Read/w.Count/responseSecondsMax)
	d.change.SetRule = fmt.Sprintf("%s:read-bytes-per-second=%.0fKiB", subject, math.Ceil(rate/1024))
	d.cure += " Until then, a rate limit would protect the other clients, by delaying " + effect + "."
}

func describeWork(w loads.Work) string {
	return text.Printable(w.Method) + " calls from " + describeClient(w)
}

func describeClient(w loads.Work) string { return calls.Named(w.User, w.Client).String() }
