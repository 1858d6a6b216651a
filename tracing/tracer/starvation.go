package tracer

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"sluice/internal/cause"
	"sluice/internal/periodic"
	"sluice/tracing"
	"sluice/tracing/internal/budget"
)

const (
	// cpuEvery is the least time between two readings of the CPU counters.
	cpuEvery = 90 * time.Millisecond
	// tickLateMin is the smallest delay of a tick that suggests a shortage of CPU.
	tickLateMin = 5 * time.Millisecond
	// stallShareMin is the share of an interval, in percent, that must be lost for the interval to be kept.
	stallShareMin = 10
	// stallsMax bounds the intervals that a member keeps: about 25 seconds of continuous starvation.
	stallsMax = 256
	// wakeUpsMax is how often a member may have to wait for a CPU during one step between members.
	wakeUpsMax = 12
	// storyStallsMax bounds the intervals in one Story.
	storyStallsMax = 48
)

// stall is an interval in which a member was short of CPU. Members exchange stalls in this form.
type stall struct {
	From    int64  `json:"in"`
	To      int64  `json:"out"`
	Lost    int64  `json:"lost"`    // estimated nanoseconds in which the member had work and no CPU
	Longest int64  `json:"longest"` // the longest single delay that was observed
	Cause   string `json:"cause"`   // VerdictCPU, VerdictThrottled or VerdictGC
}

// newStall describes the interval that ended at now. longest is the longest delay of a goroutine or timer in it.
// It reports false if the member lost too little to matter.
func newStall(interval CPU, now int64, longest time.Duration) (stall, bool) {
	loss := interval.lost()
	lost := loss.total()
	if 100*lost <= stallShareMin*interval.Wall {
		return stall{}, false
	}
	// A stopped process also wakes late. A delay counts only as far as the CPU counters explain it.
	longest = min(max(longest, loss.throttled), lost)
	return stall{
		From: now - int64(max(interval.Wall, lost)), To: now, Lost: int64(lost), Longest: int64(longest), Cause: loss.cause(),
	}, true
}

// stallMonitor keeps the latest intervals in which the process was short of CPU. It is safe for concurrent use.
type stallMonitor struct {
	budget *budget.Budget // fixed

	mu       sync.Mutex    // guards the fields below
	meter    *CPUMeter     // nil until the first tick
	last     CPU           // the latest reading
	ticked   int64         // when tick was last called
	late     time.Duration // the longest delay of a tick since the latest reading
	stalls   []stall       // the newest last
	starving bool          // the latest interval had a long delay
}

// tick must be called every pulseEvery.
func (m *stallMonitor) tick(now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.meter == nil {
		m.meter, m.ticked = NewCPUMeter(), now
		m.last = m.meter.Read()
	}
	m.update(now)
	m.ticked = now
}

// update takes a reading if one is due.
func (m *stallMonitor) update(now int64) {
	m.late = max(m.late, time.Duration(now-m.ticked)-pulseEvery)
	if m.meter == nil || time.Duration(now)-m.last.Wall < cpuEvery {
		return
	}
	// A starved process uses little CPU too, but its ticks are late.
	threadsAt := m.meter.kernelAt
	resting := m.budget.Rest(budget.Sample, now) > 0
	reading, longest := m.meter.read(resting || m.late < tickLateMin && !m.starving)
	var longestWait time.Duration
	if m.meter.kernelAt != threadsAt {
		longestWait = m.meter.kernel.longestWait
		m.budget.Charge(budget.Sample, budget.Cost{CPU: time.Duration(len(m.meter.kernel.threads)) * threadCPU}, now)
	}
	m.budget.SetCores(cmp.Or(m.meter.kernel.cores, float64(reading.Procs)))
	if delay := time.Duration(tracing.Clock()) - reading.Wall; delay > cpuEvery/2 {
		// The counters may include this delay. The next interval would then have it without its cause.
		reading, _ = m.meter.read(resting)
		longest, longestWait = max(longest, delay), longestWait+m.meter.kernel.longestWait
	}
	interval := reading.Sub(m.last)
	if covered := reading.Wall - threadsAt; covered > interval.Wall { // earlier intervals have their part of the waits
		part := time.Duration(float64(interval.RunQueue) * float64(interval.Wall) / float64(covered))
		interval.RunQueue = min(interval.RunQueue, part+m.late)
	}
	interval.RunQueue = waitsAroundPause(interval, m.late, longestWait)
	s, ok := newStall(interval, int64(reading.Wall), max(m.late, longest))
	m.starving = s.Longest > int64(cpuEvery/4)
	if ok {
		if len(m.stalls) == stallsMax {
			m.stalls = append(m.stalls[:0], m.stalls[1:]...)
		}
		m.stalls = append(m.stalls, s)
	}
	m.last, m.late = reading, 0
}

// waitsAroundPause returns the run-queue time of an interval that can account for its pause. After a stop, all threads
// wake and wait at once, and their sum may match the pause by chance. A starved process has a thread, or two in turn,
// that waited throughout.
func waitsAroundPause(interval CPU, pause, longestWait time.Duration) time.Duration {
	if 2*pause < interval.Wall {
		return interval.RunQueue
	}
	return min(interval.RunQueue, max(interval.Wall-pause, 0)+2*longestWait)
}

// during returns the stalls that overlap a window, or the latest storyStallsMax of them.
func (m *stallMonitor) during(from, to int64) (stalls []stall) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.update(tracing.Clock()) // in a starved process the next tick may be overdue
	for _, s := range m.stalls {
		if s.To > from && s.From < to {
			stalls = append(stalls, s)
		}
	}
	return stalls[max(len(stalls)-storyStallsMax, 0):]
}

// around returns the stalls during another member's request, which lasted took nanoseconds and ended at most age
// before the query was sent. story is this member's.
func (m *stallMonitor) around(story *Story, took, age int64) []stall {
	if took <= 0 {
		return nil
	}
	took = min(took, int64(pausesBefore))
	if seen := cmp.Or(story.Append.In, story.Round.In, story.lease.In); seen != 0 {
		return m.during(seen-2*took, seen+took)
	}
	now := tracing.Clock()
	return m.during(now-took-max(age, int64(3*periodic.Step))-int64(askMax), now)
}

// shiftStalls returns a copy of the stalls with offset added to their times.
func shiftStalls(stalls []stall, offset int64) []stall {
	var out []stall
	for _, s := range stalls {
		s.From, s.To = s.From+offset, s.To+offset
		out = append(out, s)
	}
	return out
}

// starvation is the time that one member lost to a shortage of CPU within a window.
type starvation struct {
	culprit
	lost    int64 // an upper bound: a stall that overlaps the window counts as far as it fits
	likely  int64 // the same if each stall's loss is spread evenly
	longest int64
}

// explainsPause reports whether a member that did not run was waiting for a CPU. On a busy machine, a member that is
// stopped also waits for one before and after.
func (s starvation) explainsPause(took int64) bool {
	return 2*s.lost >= took && (s.word != VerdictCPU || 6*s.likely >= 5*took)
}

// starved sums the member's stalls between two times of its own clock. A nil Story has none.
func (s *Story) starved(from, to int64) (sum starvation) {
	if s == nil {
		return sum
	}
	byCause := map[string]int64{}
	for _, st := range s.stalls {
		overlap := min(st.To, to) - max(st.From, from)
		if overlap <= 0 {
			continue
		}
		cause := st.Cause
		if cause != VerdictThrottled && cause != VerdictGC { // a peer's word must not become a metric label
			cause = VerdictCPU
		}
		lost := min(st.Lost, overlap)
		sum.lost, sum.longest = sum.lost+lost, max(sum.longest, min(st.Longest, overlap))
		sum.likely += int64(float64(overlap) * float64(st.Lost) / float64(st.To-st.From))
		byCause[cause] += lost
		if byCause[cause] > byCause[sum.word] {
			sum.culprit = culprit{cause, s.Member}
		}
	}
	return sum
}

// offset is what to add to a time of this member's clock to get the same moment on the clock of s. Stories of other
// members are in their wall-clock time.
func (e *evidence) offset(s *Story) int64 {
	if s == &e.own || s == nil {
		return 0
	}
	// Wall clocks can disagree. The other member saw the request while it was in flight here, or at most one network
	// delay later, which bounds the error.
	seen := cmp.Or(s.Append.In, s.Round.In, s.lease.In)
	if seen == 0 {
		return e.wall
	}
	took := e.trip.Ended - e.trip.Arrived
	return min(max(e.wall, seen-e.trip.Ended-took), seen-e.trip.Arrived)
}

// starvedDuring returns what a member lost during a piece.
func (e *evidence) starvedDuring(p piece, s *Story) starvation {
	offset := e.offset(s)
	return s.starved(p.from+offset, p.to+offset)
}

// unlessPaused replaces the culprit of a piece with a member that did not run for nearly all of it. What that member
// was doing when it stopped is a coincidence.
func (e *evidence) unlessPaused(p piece, c culprit) culprit {
	path := []*Story{&e.own, e.other(c.where)}
	if slices.Contains(needLeader, p.name) {
		path = append(path, cmp.Or(e.leading(), e.other(e.leader)))
	}
	for _, s := range path {
		if s == nil {
			continue
		}
		offset := e.offset(s)
		for _, pause := range s.Pauses {
			overlap := min(pause.Out, p.to+offset) - max(pause.In, p.from+offset)
			// The member may have run until its next tick was due.
			if 5*overlap < 4*(p.to-p.from) || p.to+offset < pause.In+int64(pulseEvery) {
				continue
			}
			if s.Leads() || s.Member == e.leader {
				return culprit{blameLeader, s.Member}
			}
			return culprit{blameFollower, s.Member}
		}
	}
	return c
}

// backlogMax is how long a member may take after a pause to read the requests that have waited in its sockets.
const backlogMax = int64(30 * time.Millisecond)

// unlessBacklog blames a pause for the lack of CPU time right after it, when all requests of that time start at once.
func (e *evidence) unlessBacklog(c culprit) culprit {
	if kind := cause.Of(c.word); kind != cause.CPU && kind != cause.Unknown && kind != cause.Network {
		return c
	}
	for _, pause := range e.own.Pauses {
		stopped := !e.own.starved(pause.In, pause.Out).explainsPause(pause.Out - pause.In)
		if !stopped || max(e.trip.Arrived-pause.Out, pause.Out-e.trip.Arrived) > backlogMax {
			continue
		}
		if e.self == e.leader {
			return culprit{blameLeader, e.self}
		}
		return culprit{blameFollower, e.self}
	}
	return c
}

// unlessStarved replaces the culprit of a piece with CPU starvation if that explains the piece's duration better.
func (e *evidence) unlessStarved(p piece, c culprit) culprit {
	if peer, starved := e.starved[c.where]; starved && e.other(c.where) == nil {
		return peer.culprit
	}
	took, kind := p.to-p.from, c.word
	if p.gate {
		kind = partAdmission
	}
	switch kind {
	case partWrite, partFsync:
		// The disk works without the CPU, so only long delays in waking up can pass for a slow disk.
		s := e.starvedDuring(p, e.other(c.where))
		if 5*s.longest >= 4*took || e.floor(p, c) > 0 && 3*s.longest >= took && 5*s.lost >= 4*took {
			return s.culprit
		}
	case VerdictPassword: // bcrypt is itself a cause of starvation
	case partApply, partRead, partHandler:
		// Expensive work keeps the blame unless it ran for only a small part of the time.
		if s := e.starvedDuring(p, e.other(c.where)); 5*s.lost >= 4*took {
			return s.culprit
		}
	case blameLeader, blameFollower: // that member did not run, whatever the others did
		if s := e.starvedDuring(p, e.other(c.where)); s.explainsPause(took) {
			return s.culprit
		}
	case partQueue, partPropose, partPersist:
		// Behind a limit, these last much longer than any wait for a CPU.
		if s := e.starvedDuring(p, e.other(c.where)); 2*s.lost >= took && 3*s.longest >= took {
			return s.culprit
		}
	case partAdmission, partConsensus:
		// These wait for other requests or for an election, and starvation alone rarely accounts for them.
		if s := e.starvedDuring(p, &e.own); 5*s.longest >= 4*took {
			return s.culprit
		}
	default:
		if c.where != 0 && e.other(c.where) == nil && 5*e.starvedDuring(p, &e.own).longest < took {
			break // the member that it waited for has not even responded
		}
		// Many short waits on a busy machine do not add up to one long gap, unless they fill nearly all of it.
		worst, sum := e.starvedOnPath(p, c)
		if 2*sum.lost >= took && (5*worst.lost >= 4*took || wakeUpsMax*sum.longest >= took || worst.word != VerdictCPU) {
			return worst.culprit
		}
	}
	return c
}

// creditLag is how far from a delay its wait for a CPU may be counted. The kernel counts a wait only when it ends.
const creditLag = int64(time.Second)

// unlessBarelyRunning blames a member whose waits for a CPU were as long as pauses around the time of a piece. Such a
// member's timestamps and counters are too late to show more.
func (e *evidence) unlessBarelyRunning(p piece, c culprit) culprit {
	suspects := []*Story{e.other(c.where), &e.own}
	switch kind := cause.Of(c.word); {
	case c.word == VerdictPassword:
		return c
	case kind == cause.Disk || kind == cause.Pause: // the member has timed that itself
		suspects = suspects[:1]
	}
	for _, s := range suspects {
		if s == nil {
			continue
		}
		severe := Story{Member: s.Member}
		for _, st := range s.stalls {
			if st.Longest >= int64(pulseSuspect) && 6*st.Lost >= 5*(st.To-st.From) {
				severe.stalls = append(severe.stalls, st)
			}
		}
		from, to := p.from+e.offset(s), p.to+e.offset(s)+creditLag
		ongoing := severe.starved(from-int64(pulseLate), to).lost > 0
		if sum := severe.starved(from-creditLag, to); ongoing && 2*sum.lost >= max(creditLag, p.to-p.from) {
			return sum.culprit
		}
	}
	return c
}

// starvedOnPath adds up the losses of the members that a piece waited for, and returns the one that lost the most.
func (e *evidence) starvedOnPath(p piece, c culprit) (worst, sum starvation) {
	path := []*Story{e.other(c.where)}
	switch {
	case c.word == partQuorum || p.name != partForward && c.word == blameNetwork:
		path = []*Story{&e.own}
		for i := range e.others {
			if s := &e.others[i]; c.word == partQuorum || c.where == e.self || s.Member == c.where || s.Leads() {
				path = append(path, s)
			}
		}
	case c.where != e.self:
		path = append(path, &e.own)
	}
	for _, member := range path {
		s := e.starvedDuring(p, member)
		sum.lost += s.lost
		sum.longest += s.longest
		if s.lost > worst.lost {
			worst = s
		}
	}
	return worst, sum
}
