package expire

// trusted says whether this member may act as the leader at now: replicate's tick is fresh, or a read barrier
// that began at most an election timeout ago has succeeded.
func (c *core) trusted(now int64, fresh bool) bool {
	return fresh || c.clock.monotonic(now)-c.confirmed <= c.electionTimeout
}

// park keeps a question until a read barrier has confirmed the leadership.
func (c *core) park(m Inbound, r *reply) {
	c.parked = append(c.parked, question{m, r})
	c.confirm = true
}

// renew answers a renewal, or keeps it: until the leadership is confirmed, until the lease's end has come
// back, or until a checkpoint is taken back.
func (c *core) renew(now int64, fresh bool, m renewMsg) {
	if !c.leading {
		c.answer(m.reply, answer{err: ErrNotPrimary})
		return
	}
	l := c.leases[m.id]
	prompt := l != nil && l.lives(now) && c.refresh(l, now) // on arrival: only the response waits for a barrier
	switch {
	case !c.trusted(now, fresh):
		c.park(m, m.reply)
	case l == nil:
		c.answer(m.reply, answer{err: ErrNotFound})
	case !l.lives(now):
		l.waiters = keep(l.waiters, m.reply)
	case prompt:
		c.out.renewed++
		c.answer(m.reply, answer{granted: l.ttl})
	default:
		c.out.renewed++
		l.renewals = keep(l.renewals, m.reply)
	}
}

// refresh lengthens a living lease and has its checkpoint taken back. It reports false if the response must wait for
// that commit, because a later leader could otherwise end the lease within its TTL.
func (c *core) refresh(l *lease, now int64) (prompt bool) {
	c.lengthen(l, now)
	if l.unrecorded() {
		return true
	}
	prompt = c.stamping && c.clock.monotonic(now) < l.promptUntil
	if !prompt && !l.clearing {
		c.spare(l)
	}
	c.takeBack(l)
	c.awaited = c.awaited || !prompt
	return prompt
}

// renewBurst renews leases up to the first that renew would refuse or keep. Those behind it are not answered: their
// answers would wait for its own, and the client counts from the answer. They are lengthened already, and their
// checkpoints are taken back, so that their renewals share one commit.
func (c *core) renewBurst(now int64, fresh bool, m burstMsg) {
	ttls := make([]int64, 0, len(m.ids))
	for i, id := range m.ids {
		l := c.leases[id]
		if c.leading && l != nil && l.lives(now) && c.refresh(l, now) && c.trusted(now, fresh) && i == len(ttls) {
			c.out.renewed++
			ttls = append(ttls, l.ttl)
		}
	}
	c.answer(m.reply, answer{ttls: ttls})
}

func (l *lease) lives(now int64) bool { return l.phase == alive && now < l.expiry }

// unrecorded says that no checkpoint can shorten the lease.
func (l *lease) unrecorded() bool { return l.recorded == 0 && l.inFlight == 0 && !l.clearing }

// lengthen gives a lease its whole TTL again, as of now. What a change of leader has added to it stays: for as long as
// the leader before does not know that it is none any more, it too renews leases, and counts from later.
func (c *core) lengthen(l *lease, now int64) {
	l.limit = forever
	c.extend(l, now, max(l.expiry, later(now, l.ttl)))
}

// keep appends r, and forgets callers that no longer wait before the list grows.
func keep(rs []*reply, r *reply) []*reply {
	if len(rs) == cap(rs) {
		kept := rs[:0]
		for _, x := range rs {
			if !x.gone.Load() {
				kept = append(kept, x)
			}
		}
		clear(rs[len(kept):])
		rs = kept
	}
	return append(rs, r)
}

// barrier takes the outcome of a read barrier. What waits for it goes on; if the barrier took so long that
// it says nothing any more, the next one is wanted.
func (c *core) barrier(now int64, fresh bool, m confirmedMsg) {
	if m.ok {
		c.confirmed = max(c.confirmed, m.began)
		c.tick(now, fresh)
		return
	}
	for _, p := range c.parked {
		c.answer(p.reply, answer{err: ErrNotPrimary})
	}
	c.parked = nil
}

// takeConfirm says whether a read barrier is wanted, once.
func (c *core) takeConfirm() bool {
	wanted := c.confirm
	c.confirm = false
	return wanted
}
