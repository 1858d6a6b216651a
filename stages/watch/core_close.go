package watch

// removalsMax is how many watchers of closed streams one step removes, in about 3 ms.
const removalsMax = 1024

// closeStream ends a stream whose client is gone. Its watchers are left to removeClosed, because there can be any
// number of them. Until then, the outbox discards their events.
func (c *core) closeStream(st *Stream) {
	st.closed, st.asked = true, false
	st.blocked = true // nothing is scanned for it
	st.watchers, st.behind = nil, nil
	delete(c.slow, st)
	c.timers.stop(st)
	if len(st.list) > 0 {
		c.closed = append(c.closed, st)
	}
}

// removeClosed removes up to n watchers of closed streams, and reports whether more are left.
func (c *core) removeClosed(n int) (more bool) {
	for ; n > 0 && len(c.closed) > 0; n-- {
		st := c.closed[0]
		c.end(st.list[len(st.list)-1])
		if len(st.list) == 0 {
			st.list, st.behind = nil, nil
			delete(c.slow, st)
			c.closed[0] = nil
			c.closed = c.closed[1:]
		}
	}
	return len(c.closed) > 0
}
