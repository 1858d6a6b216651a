package expire

// noteLeader stops the served clock since the last tick unless some leader can renew leases. Call it before tick.
func (c *core) noteLeader(now int64, fresh, follows bool) {
	if leads := c.leading && fresh; !leads && !follows {
		c.unserved += now - c.ticked
	}
}

// tick moves leases that have run out to due, and revocations that have not come back in time as well.
func (c *core) tick(now int64, fresh bool) {
	c.credit = min(c.credit+(now-c.ticked), second)
	c.ticked = now
	if !c.leading {
		return
	}
	if !c.trusted(now, fresh) {
		c.confirm = c.confirm || len(c.parked) > 0 || len(c.due) > 0 || c.expiries.top(now) != nil
		return
	}
	parked := c.parked
	c.parked = nil
	for _, p := range parked {
		c.step(now, fresh, p.message)
	}
	for l := c.expiries.top(now); l != nil; l = c.expiries.top(now) {
		if l.expiry > now { // renewed since
			c.expiries.push(l, l.expiry)
			continue
		}
		c.expiries.remove(l)
		c.checkpoints.remove(l)
		l.phase = due
		c.due = append(c.due, l)
		c.overdue++
		c.out.expired++
	}
	for len(c.left) > 0 {
		l := c.left[0]
		if !l.dead && c.clock.monotonic(now)-l.sentAt < c.requestTimeout {
			break
		}
		if !l.dead {
			l.phase = due
			c.due = append(c.due, l)
		}
		c.left[0] = nil
		c.left = c.left[1:]
	}
	c.look = true
}

// revocations returns the leases to revoke now, as far as the rate allows, oldest first, appended to ids.
// They stay due until sent says that they have left; what has not is offered again after the next Tick.
func (c *core) revocations(now int64, fresh bool, ids []int64) []int64 {
	if !c.look || !c.leading || len(c.due) == 0 || !c.trusted(now, fresh) {
		return ids
	}
	c.look = false
	want := int(min(int64(len(c.due)), c.credit*c.revokeRate/second))
	end := 0 // of the part of c.due that leaves, dead ones included
	for ; end < len(c.due) && want > 0; end++ {
		if l := c.due[end]; !l.dead {
			ids = append(ids, l.id)
			want--
		}
	}
	start := end
	for i := end - 1; i >= 0; i-- { // drop the dead ones, which sent must not count
		if l := c.due[i]; !l.dead {
			start--
			c.due[start] = l
		}
	}
	c.due = c.due[start:]
	return ids
}

// rateLimited returns the number of expired leases that wait because the revocation rate is used up.
func (c *core) rateLimited() int {
	if !c.leading || c.credit*c.revokeRate >= second {
		return 0
	}
	return len(c.due)
}

// sent says that the first n of the last revocations have left.
func (c *core) sent(now int64, n int) {
	for i, l := range c.due[:n] {
		l.phase, l.sentAt = left, c.clock.monotonic(now)
		c.left = append(c.left, l)
		c.out.departed = append(c.out.departed, departed{l.id, c.clock.monotonic(l.expiry)})
		c.due[i] = nil
	}
	c.due = c.due[n:]
	c.credit -= int64(n) * second / c.revokeRate
}
