package propose

import "time"

// orphans finds the requests that were sent to an earlier leader, and that replicate cannot prove to be lost. They have
// no result although the first entry of a later term is applied. If that leader was only paused, it will still forward
// them, so they wait for as long as it stays connected. Otherwise they fail with an unknown outcome after a grace
// period, instead of keeping their callers for the whole request timeout.
type orphans struct {
	term  uint64 // whose first entry is committed: requests of earlier terms may be lost; 0: nothing to look for
	index uint64 // that must be applied first
	since int64  // clock when it was, 0 before
	seen  uint64 // newest term with a committed entry
}

// orphanGrace is which part of the election timeout a request has left after the first entry of the next term.
const orphanGrace = 2

// stand takes a new standing. It says whether to look for orphans: index is to be set to the commit index.
func (o *orphans) stand(st Standing) bool {
	if st.CommittedTerm != st.Term || st.Term <= o.seen {
		return false
	}
	first := o.seen == 0
	o.seen = st.Term
	if first {
		return false // nothing was proposed before
	}
	o.term, o.since = st.Term, 0
	return true
}

// due returns the term below which requests are orphans, 0 while there is none.
func (o *orphans) due(now int64, applied uint64, election time.Duration) (term uint64) {
	switch {
	case o.term == 0 || applied < o.index:
		return 0
	case o.since == 0:
		o.since = now
		return 0
	case now-o.since < int64(election/orphanGrace):
		return 0
	}
	return o.term
}

// failOrphans fails the requests from before term that nobody is expected to forward. Later ticks check the others.
func (s *Stage) failOrphans(term uint64, now int64) {
	links, waiting := s.cfg.Links, false
	s.registry.failIf(ErrTimeoutLeaderFail, func(c *cell) bool {
		if !c.handed || c.term >= term {
			return false
		}
		connected := links == nil || links.ConnectedFor(c.leader, time.Duration(now-c.passage.handed))
		waits := connected && c.leader != s.cfg.MemberID && !c.failsSoon
		waiting = waiting || waits
		return !waits
	})
	if !waiting {
		s.orphans.term = 0
	}
}

// covered finds the requests whose entries came within a snapshot: a follower that was far behind has forwarded them, and
// no entry will ever tell what became of them. The others' entries come soon after it, if this member keeps up.
type covered struct {
	seen   int    // snapshots
	index  uint64 // that must be applied first
	before int64  // clock when the last one was seen to be installed, 0 when there is nothing to look for
	since  int64  // clock when index was applied, 0 before
}

// due returns the clock before which requests were handed over whose entries should have come, 0 for none.
func (c *covered) due(now int64, log Progress, election time.Duration) (before int64) {
	if n := log.Installed(); n != c.seen {
		*c = covered{seen: n, index: log.Committed(), before: now}
	}
	switch {
	case c.before == 0 || log.Applied() < c.index:
		return 0
	case c.since == 0:
		c.since = now
		return 0
	case now-c.since < int64(election):
		return 0
	}
	before, c.before = c.before, 0
	return before
}
