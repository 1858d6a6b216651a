package expire

// A checkpoint records a lease's remaining time for later leaders, and a renewal must take it back. etcd does that only
// with its feature gate. Without the gate it would renew the lease to the recorded time for ever, while it tells the
// client the whole TTL. Default checkpoints must survive a rollback, so they are stamped: a negative number that holds
// the seconds and the leader's term. etcd and older releases store such a number, but use only positive ones.
//
// Those programs can therefore renew a lease and leave its stamped checkpoint behind. A new leader trusts the stamped
// checkpoints only if one of them is from the preceding term, which shows that its leader has maintained them all. It
// then stamps them again, for its own successor. Otherwise, leases start again, and it takes all stamped checkpoints
// back before it writes a new one.
const (
	stampSecondsBits = 34 // the largest TTL fits
	stampTermMask    = 1<<(63-stampSecondsBits) - 1

	// longTTL is the least TTL, in seconds, of a lease that gets stamped checkpoints.
	longTTL = 20
	// stampsPerTTL sets their interval.
	stampsPerTTL = 10
	// stampIntervalMin is the interval of the shortest long lease, and that of all just after an election.
	stampIntervalMin = longTTL / stampsPerTTL * second
	// stampPause is the least time between two entries of them. With checkpointsMax, it bounds the log traffic.
	stampPause = second / 2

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

// inherit returns the expiry of a lease under a leader that starts at now.
//
// Without a stamp, the former leader may still be renewing the lease, so it gets two election timeouts more: one is not
// enough when followers may forget a dead leader at once. Renewing a stamped lease takes a commit, so it needs only the
// time to be reached by its client, and frequent elections do not add up.
func (c *core) inherit(l *lease, now int64, trusted bool) int64 {
	grace := 2 * c.electionTimeout
	if l.stamped() && trusted {
		return max(later(now, l.stampedSeconds()), now+grace)
	}
	return min(later(now, l.fromRecord()), forever-1-grace) + grace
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

// plan sets the time of a lease's next checkpoint, if enough of it will be left then.
func (c *core) plan(l *lease, now int64) {
	wait := c.checkpointInterval
	switch {
	case c.checkpoint:
	case !c.stamping || l.ttl < longTTL:
		return
	case l.renewed: // a client that renews it in time causes no checkpoint
		wait = min(wait, (l.ttl/2+1)*second)
	default: // it doubles after an election, so that a short leadership records at least half of its time
		wait = min(wait, l.ttl/stampsPerTTL*second, max((now-c.promoted)/second*second, stampIntervalMin))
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
	if !c.leading || !c.trusted(now, fresh) {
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
	c.clears = kept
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
		case seconds > 0 && c.stamping:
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
	for _, cp := range cps {
		l := c.leases[cp.ID]
		switch {
		case cp.Remaining == 0 && accepted:
			l.clearAt = max(c.clock.monotonic(now), 1)
			l.clearsSent++
		case accepted:
			l.inFlight, l.clearsBefore, l.renewed = cp.Remaining, l.clearsSent, false
			c.stampAt = now + stampPause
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
	l.recorded = remaining
	switch {
	case remaining == 0:
		c.takenBack(l, now)
	case remaining == l.inFlight:
		l.clearsSent -= l.clearsBefore // those were lost
		l.inFlight, l.clearsBefore = 0, 0
	case c.leading && l.inFlight == 0:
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
