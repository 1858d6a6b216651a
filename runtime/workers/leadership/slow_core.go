package leadership

import (
	"math"
	"slices"
	"time"
)

const (
	// A successor must hear from a quorum slowerBy times sooner than the leader, and save at least savingMin. At that
	// factor, the leader's own clients wait a quarter longer afterwards, which is the most that they may lose. That
	// stays true of grants and revocations where a put through a follower takes one round trip.
	slowerBy  = 4
	savingMin = 10 * time.Millisecond
	// headroom is how many times the leader's CPU time and traffic a successor must have room for.
	headroom = 2
	// congestedDelay is the quorum delay from which a backlog is put down to the leader's link, and not to slow disks.
	congestedDelay = 10 * savingMin
	// worseBy is the growth of a delay that counts as a change.
	worseBy = 2

	// The pause after a survey that moved nothing doubles between these two.
	surveyPauseMin, surveyPauseMax = 2 * time.Second, 2 * time.Minute
	// The pause after a handover grows by handoverPauseGrowth, for as long as each is followed by another.
	handoverPauseMin, handoverPauseMax = 30 * time.Second, 8 * time.Hour
	handoverPauseGrowth                = 4
	// linkPause follows a handover for a broken link, so that leadership does not return whenever the link does.
	linkPause = 8 * time.Minute
	// choiceLasts is how long a leader that a client has chosen may stay although it is slow.
	choiceLasts = handoverPauseMin

	unreachable = time.Duration(math.MaxInt64 / 16) // sums of a few do not overflow
)

// report is what a follower has measured. Its JSON keys are a peer protocol.
type report struct {
	Delays   map[uint64]time.Duration `json:"delays"` // the mean round trip to each voter that responds to pings
	Capacity resources                `json:"capacity"`
	Handover handover                 `json:"handover,omitzero"` // its own latest
}

// resources are what a leader uses, or what a follower could use.
type resources struct {
	Cores          float64 `json:"cores"`
	BytesPerSecond float64 `json:"bytesPerSecond"` // to its peers
}

// handover is a step-down for slowness. The zero value is none.
type handover struct {
	Age   time.Duration `json:"age"`
	Pause time.Duration `json:"pause"` // until the next one may follow
}

// survey is what the leader knows after the followers have measured once.
type survey struct {
	leader   uint64
	voters   []uint64 // with the leader
	down     []uint64 // the voters that it has no connection to
	cutOff   []uint64 // the voters that do not respond to it, but may to others
	fit      []uint64 // the voters that could lead now, by their logs, disks and volumes
	reports  map[uint64]report
	load     resources
	handover handover // the leader's own latest
	// backlog is how long entries need to commit, if that is too long for a transfer. Otherwise it is 0.
	backlog time.Duration
}

// congested reports whether the leader's link cannot carry its log. Calls then time out within seconds.
func (s survey) congested() bool { return s.backlog > 0 && s.quorumDelay(s.leader) >= congestedDelay }

// ownDelay returns what the leader's own clients wait now.
func (s survey) ownDelay() time.Duration { return max(s.quorumDelay(s.leader), s.backlog) }

// delay returns the round trip between two voters: the longer one if both have measured it.
func (s survey) delay(a, b uint64, unknown time.Duration) time.Duration {
	there, knownThere := s.reports[a].Delays[b]
	back, knownBack := s.reports[b].Delays[a]
	switch {
	case slices.Contains(s.down, a) || slices.Contains(s.down, b):
		return unreachable
	case !knownThere && !knownBack:
		return unknown
	}
	return max(there, back)
}

// quorumDelay returns how soon a voter hears from a quorum. A missing measurement, such as one of an etcd member, counts
// in the leader's favour, unless the leader's link has held it up.
func (s survey) quorumDelay(id uint64) time.Duration {
	var delays []time.Duration
	for _, peer := range s.voters {
		switch {
		case peer == id:
		case id != s.leader:
			delays = append(delays, s.delay(id, peer, unreachable))
		case s.heldUp(peer):
			delays = append(delays, s.delay(id, peer, pingTimeout))
		default:
			delays = append(delays, s.delay(id, peer, 0))
		}
	}
	return slowestOfQuorum(delays)
}

// heldUp reports whether a voter's report is missing under a backlog, although the voter responds promptly to a
// follower whose own link to the leader is congested.
func (s survey) heldUp(id uint64) bool {
	_, reported := s.reports[id]
	for _, r := range s.reports {
		delay, pinged := r.Delays[id]
		if s.backlog > 0 && !reported && pinged && delay < congestedDelay && r.Delays[s.leader] >= congestedDelay {
			return true
		}
	}
	return false
}

// slowestOfQuorum takes the delays of all other voters.
func slowestOfQuorum(delays []time.Duration) time.Duration {
	delays = append(delays, 0) // the voter's own
	slices.Sort(delays)
	return delays[len(delays)/2]
}

// faster reports whether id would be a much faster leader. A leader that is slow only from its load makes any follower
// look fast, so id must also have room for that load.
func (s survey) faster(id uint64) bool {
	ours, theirs, capacity := s.quorumDelay(s.leader), s.quorumDelay(id), s.reports[id].Capacity
	return ours < unreachable && ours >= slowerBy*theirs && ours-theirs >= savingMin &&
		capacity.Cores >= headroom*s.load.Cores && capacity.BytesPerSecond >= headroom*s.load.BytesPerSecond
}

// better reports whether id should lead. Serving every member's clients ranks above speed.
func (s survey) better(id uint64) bool {
	return s.reachesMore(id) || s.faster(id) && s.reach(id) >= s.reach(s.leader)
}

// forwardedDelay returns what the leader's own clients would wait under the successor id.
func (s survey) forwardedDelay(id uint64) time.Duration {
	return s.delay(s.leader, id, unreachable) + s.quorumDelay(id)
}

// nextPause returns the pause that would follow a handover now, or false while that of the cluster's latest one lasts.
func (s survey) nextPause() (time.Duration, bool) {
	latest := s.handover
	for _, r := range s.reports {
		if r.Handover.Pause > 0 && (latest.Pause == 0 || r.Handover.Age < latest.Age) {
			latest = r.Handover
		}
	}
	// The longest pause between surveys can delay the next handover, although the last one has not helped.
	if latest.Pause == 0 || latest.Age > 2*latest.Pause+surveyPauseMax {
		return handoverPauseMin, true
	}
	return min(handoverPauseGrowth*latest.Pause, handoverPauseMax), latest.Age >= latest.Pause
}

// move is the decision to hand over.
type move struct {
	to           uint64
	ours, theirs time.Duration // the quorum delays
	unreached    uint64        // a voter that only the successor reaches; 0 if the reason is speed
	pause        time.Duration
	backlog      time.Duration // the survey's; unless it is 0, the leader resigns, and the followers choose its successor
}

// slowCore decides when the leader of one term surveys the voters, and whether it hands over. Times count from any
// fixed moment. The zero value is a new leader.
type slowCore struct {
	chosenUntil time.Duration // by a client
	accepted    time.Duration // the quorum delay with which it was chosen; 0 until that is known

	cutOff   bool    // a voter was at the last hint
	previous *survey // it found a better voter, which the next survey must confirm

	hint, pause, next time.Duration // a recent high hint that began a survey, the pause after the latest, and its end
}

// choose notes that a client has made this member the leader.
func (c *slowCore) choose(now time.Duration) { *c = slowCore{chosenUntil: now + choiceLasts} }

// suspectsLink takes the other hint, that some voter is cut off, and reports whether a survey is due for that.
func (c *slowCore) suspectsLink(now time.Duration, cutOff bool) bool {
	if cutOff && !c.cutOff {
		c.pause, c.next = 0, 0
	}
	c.cutOff = cutOff
	return cutOff && now >= c.next
}

// wantsSurvey takes a hint, which is a single sample of the leader's delay.
func (c *slowCore) wantsSurvey(now, hint time.Duration) bool {
	grown := hint >= worseBy*max(c.hint, savingMin)
	switch {
	case c.previous != nil:
		return true
	case hint < savingMin && (now >= c.chosenUntil || c.accepted > 0):
		return false
	case now < c.next && !grown:
		return false
	}
	if grown || now > c.next+surveyPauseMax {
		c.pause = 0
	}
	c.hint = max(hint, c.hint*7/8) // one low sample must not make the usual ones look grown
	return true
}

// step takes a survey, and returns true if it is the second in a row to call for a move. One is enough on a congested
// link, whose backlog shows that the delay lasts.
func (c *slowCore) step(now time.Duration, s survey) (move, bool) {
	previous, ours := c.previous, s.quorumDelay(s.leader)
	c.previous = nil
	if s.congested() {
		previous = &s
	}
	chosen := now < c.chosenUntil
	if chosen && c.accepted == 0 && ours < unreachable {
		c.accepted = ours
	}
	tolerated := chosen && (c.accepted == 0 || ours < worseBy*c.accepted+savingMin)
	pause, allowed := s.nextPause()
	if reaching := s.reachingMore(); len(reaching) > 0 { // some clients fail meanwhile, so nothing delays this move
		s.fit, pause, allowed, tolerated = reaching, linkPause, true, false
	}
	if previous == nil && allowed && !tolerated && slices.ContainsFunc(s.fit, s.better) {
		c.previous = &s
		return move{}, false
	}
	c.pause = min(max(2*c.pause, surveyPauseMin), surveyPauseMax)
	c.next = now + c.pause
	if tolerated {
		c.next = min(c.next, c.chosenUntil)
	}
	if previous == nil || !allowed || tolerated {
		return move{}, false
	}
	to, ok := successorAfter(*previous, s)
	return move{
		to: to, ours: ours, theirs: s.quorumDelay(to), unreached: s.onlyReachedBy(to), pause: pause, backlog: s.backlog,
	}, ok
}

// successorAfter returns the voter that was better in both surveys, and that costs the leader's own clients least.
func successorAfter(first, second survey) (id uint64, ok bool) {
	ours := first.ownDelay() + second.ownDelay()
	var least time.Duration
	for _, candidate := range second.fit {
		cost := first.forwardedDelay(candidate) + second.forwardedDelay(candidate)
		needed := first.reachesMore(candidate) && second.reachesMore(candidate)
		worthIt := first.better(candidate) && second.better(candidate) && cost <= ours+ours/slowerBy
		if (needed || worthIt) && (id == 0 || cost < least) {
			id, least = candidate, cost
		}
	}
	return id, id != 0
}
