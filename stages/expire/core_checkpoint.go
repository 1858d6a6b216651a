package expire

import "math"

// Each election starts a lease's TTL again, so frequent elections would keep an abandoned lease alive. The first
// election after a lease's last renewal therefore sets a limit, nine fifths of the TTL later, and no later election
// extends the lease beyond it. A lease that its leader has granted or renewed has no limit, so a stable cluster writes
// nothing.
//
// A checkpoint records the time until the limit. Followers count it down while they have a leader, so that one
// checkpoint for each term is enough. It is repeated at doubling intervals only for members that restart.
//
// A renewal takes the checkpoint back. While more than a TTL is left until the limit, no successor could end the lease
// early, so the response does not wait for that commit. A later renewal waits; see spare.
//
// etcd takes checkpoints back only with its feature gate. Without the gate it would renew the lease to the recorded
// time for ever, while it tells the client the whole TTL. Default checkpoints must survive a rollback, so they are
// stamped: a negative number that holds the seconds and the leader's term. etcd and releases before 0.11.0 store such a
// number, but use only positive ones.
//
// Those programs can therefore renew a lease and leave its stamped checkpoint behind. A new leader trusts the stamped
// checkpoints only if one of them is from the preceding term, which shows that its leader has maintained them all. It
// then stamps them again, for its own successor. Otherwise, leases start again, and it takes all stamped checkpoints
// back before it writes a new one.
const (
	stampSecondsBits = 34 // the largest limit fits
	stampTermMask    = 1<<(63-stampSecondsBits) - 1

	// longTTL is the least TTL, in seconds, of a lease that gets stamped checkpoints.
	longTTL = 20
	// stampIntervalMin is the time from an election to the first of them.
	stampIntervalMin = 2 * second
	// stampPause is the least time between two entries that no renewal waits for. With checkpointsMax, it bounds the
	// log traffic.
	stampPause = second / 2

	// lateRenewalsMax is how many renewals of one leadership may each wait for a commit of their own.
	lateRenewalsMax = 8

	// checkpointsMax is how many checkpoints leave together.
	checkpointsMax = 1000
)

func stamp(term uint64, seconds int64) int64 {
	return -(int64(term&stampTermMask)<<stampSecondsBits | seconds)
}

func (l *lease) stamped() bool { return l.recorded < 0 }

func (l *lease) stampedSeconds() int64 { return -l.recorded & (1<<stampSecondsBits - 1) }

func (l *lease) stampedIn(term uint64) bool {
	return l.stamped() && uint64(-l.recorded>>stampSecondsBits) == term&stampTermMask
}

// stampsCurrent reports whether the leader of term can trust the stamped checkpoints. previous is the term before it in
// the log, or 0 if that is no evidence. A leader whose fence is lifted finds stamps of its own term.
func (c *core) stampsCurrent(term, previous uint64) bool {
	if !c.stamping {
		return false
	}
	for _, l := range c.leases {
		if term == c.term && l.stampedIn(term) || previous != 0 && l.stampedIn(previous) {
			return true
		}
	}
	return false
}

// record notes a lease's last applied checkpoint. It was written earlier, so a follower's limit is never too soon.
func (c *core) record(l *lease, now, remaining int64) {
	l.recorded = remaining
	if l.stamped() && !c.leading {
		l.limit = later(now-c.unserved, l.stampedSeconds())
	}
}

// inherit sets the limit and the expiry of a lease under a leader that starts at now.
//
// The former leader may still be renewing the lease, so it gets two election timeouts more: one is not enough when
// followers may forget a dead leader at once. A lease at its limit gets only that time, to be reached by its client.
func (c *core) inherit(l *lease, now int64, trusted bool, previous uint64) {
	grace := 2 * c.electionTimeout
	l.expiry = later(now+grace, l.fromRecord())
	limit := later(l.expiry, l.ttl*4/5)
	switch {
	case l.recorded > 0:
		limit = l.expiry
	case l.stamped() && trusted:
		limit = later(now, l.stampedSeconds())
		// Only the writer of a stamp is known to have kept to the limit that the followers derived from it.
		if l.stampedIn(previous) {
			limit = min(limit-c.unserved, l.limit) + c.unserved
		}
	}
	l.limit, l.promptUntil = limit-c.unserved, c.clock.monotonic(limit-grace-l.ttl*second)
	if l.clearing { // it was renewed under this member's preceding term
		l.limit = forever
		return
	}
	l.expiry = min(l.expiry, max(limit, now+grace))
}

// adoptStamp plans the first write of a new leader for a stamped lease.
func (c *core) adoptStamp(l *lease, now int64, trusted bool) {
	switch {
	case !l.stamped():
	case trusted:
		l.checkpointAt = now
		c.checkpoints.push(l, now)
	case c.stamping:
		l.outdated = true
		c.outdated++
		c.takeBack(l)
	}
}

// dropOutdated notes that a lease no longer has a stamp that its leader has distrusted.
func (c *core) dropOutdated(l *lease) {
	if l.outdated {
		l.outdated = false
		c.outdated--
	}
}

// takeBack has the lease's checkpoints taken back, unless that is under way.
func (c *core) takeBack(l *lease) {
	if !l.clearing {
		l.clearing, l.clearAt = true, 0
		c.clears = append(c.clears, l)
	}
}

// spare counts a lease whose renewal has to wait. After a few of those, it takes back the stamps of all leases with up
// to twice that TTL: one client may renew thousands in turn, and would lose most of them if each took a commit.
func (c *core) spare(l *lease) {
	c.lateRenewals++
	if c.checkpoint || c.lateRenewals <= lateRenewalsMax || l.ttl <= c.spareTTL {
		return
	}
	c.spareTTL = 2 * l.ttl
	for _, id := range c.sorted() {
		if other := c.leases[id]; other.ttl <= c.spareTTL && other.phase == alive {
			other.limit = forever
			if !other.unrecorded() {
				c.takeBack(other)
			}
		}
	}
}

// plan sets the time of a lease's next checkpoint, if enough of it will be left then.
func (c *core) plan(l *lease, now int64) {
	wait := c.checkpointInterval
	switch {
	case c.checkpoint:
	case !c.stamping || l.ttl < longTTL || l.limit == forever:
		return
	default:
		wait = min(wait, max(now-c.promoted, stampIntervalMin))
	}
	l.checkpointAt = now + wait
	if s := &l.slots[byCheckpoint]; l.expiry > l.checkpointAt && (s.pos == 0 || l.checkpointAt < s.key) {
		c.checkpoints.push(l, l.checkpointAt)
	}
}

// mayStamp reports whether stamped checkpoints may leave now.
func (c *core) mayStamp(now int64) bool {
	if now >= c.stampAt && c.mixed() {
		c.stampAt = now + stampPause // asking at every step would slow renewals down
	}
	return now >= c.stampAt && c.outdated == 0
}

// records returns the checkpoints to send now, those to take back first, appended to cps. They stay wanted
// until recordsSent.
func (c *core) records(now int64, fresh bool, cps []Checkpoint) []Checkpoint {
	if !c.leading || !c.trusted(now, fresh) || c.stamping && now < c.stampAt && !c.awaited {
		return cps
	}
	kept := c.clears[:0]
	for _, l := range c.clears {
		if l.dead || !l.clearing {
			continue
		}
		kept = append(kept, l)
		if len(cps) < checkpointsMax && (l.clearAt == 0 || c.clock.monotonic(now)-l.clearAt >= c.requestTimeout) {
			cps = append(cps, Checkpoint{ID: l.id})
		}
	}
	clear(c.clears[len(kept):])
	c.clears, c.awaited = kept, c.awaited && len(kept) > 0
	if c.checkpoints.top(now) == nil || c.stamping && !c.mayStamp(now) {
		return cps
	}
	for l := c.checkpoints.top(now); l != nil && len(cps) < checkpointsMax; l = c.checkpoints.top(now) {
		if l.checkpointAt > now || l.clearing { // renewed since, or just now
			c.checkpoints.push(l, max(l.checkpointAt, now+1))
			continue
		}
		c.checkpoints.remove(l)
		switch seconds := (l.expiry - now + second - 1) / second; {
		case c.stamping && l.limit == forever: // renewed since
		case seconds > 0 && c.stamping:
			seconds = max((l.limit-(now-c.unserved)-1)/second+1, 1)
			cps = append(cps, Checkpoint{ID: l.id, Remaining: stamp(c.term, seconds)})
		case seconds > 0 && seconds < l.ttl:
			cps = append(cps, Checkpoint{ID: l.id, Remaining: seconds})
		default:
			c.plan(l, now)
		}
	}
	return cps
}

// recordsSent says that cps, from the last call of records, have left, or that they were refused.
func (c *core) recordsSent(now int64, cps []Checkpoint, accepted bool) {
	if accepted {
		c.stampAt = now + stampPause
	}
	for _, cp := range cps {
		l := c.leases[cp.ID]
		switch {
		case cp.Remaining == 0 && accepted:
			l.clearAt = max(c.clock.monotonic(now), 1)
			l.clearsSent++
		case accepted:
			l.inFlight, l.clearsBefore = cp.Remaining, l.clearsSent
			c.plan(l, now)
		case cp.Remaining != 0:
			c.checkpoints.push(l, now+second)
		}
	}
}

// checkpointed: a checkpoint of the lease was applied, or taken back. Those of one leader are applied in the order in
// which it has sent them, but any may be lost.
func (c *core) checkpointed(now, id, remaining int64) {
	l := c.leases[id]
	if l == nil {
		return
	}
	c.record(l, now, remaining)
	switch {
	case remaining == 0:
		c.takenBack(l, now)
	case remaining == l.inFlight:
		l.clearsSent -= l.clearsBefore // those were lost
		l.inFlight, l.clearsBefore = 0, 0
	case c.leading && l.inFlight == 0:
		l.promptUntil = math.MinInt64
		c.takeBack(l) // sent under an earlier leadership: what was renewed since must not be cut short by it
	}
}

// takenBack answers the renewals that wait, once no checkpoint can follow.
func (c *core) takenBack(l *lease, now int64) {
	c.dropOutdated(l)
	l.clearsSent = max(l.clearsSent-1, 0)
	if l.clearsBefore > 0 { // it may be the repetition of an earlier request, with a checkpoint still behind it
		l.clearsBefore--
		return
	}
	if !l.clearing {
		return
	}
	l.clearing, l.inFlight = false, 0
	switch {
	case len(l.renewals) == 0:
	case l.lives(now):
		c.lengthen(l, now) // the client counts from the response
		c.answerAll(l.renewals, answer{granted: l.ttl})
	default:
		l.waiters = append(l.waiters, l.renewals...)
	}
	l.renewals = nil
}
