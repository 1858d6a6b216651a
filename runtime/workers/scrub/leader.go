package scrub

import (
	"slices"
	"time"

	"sluice/stages/apply/mvcc"
)

// attemptsMax is the number of rounds that one slice gets while a member abstains or differs.
const attemptsMax = 3

// coordination is the leader's state of one round.
type coordination struct {
	round    round
	attempts int // earlier rounds for the same slice
	proposed bool
	deadline time.Time // of the current phase
	invited  []uint64  // without those that declined
	ready    []uint64
	reports  []report
}

// roundTimeout is how long the leader waits for reports.
func (c *core) roundTimeout() time.Duration { return c.limits.ViewTimeout + 3*c.limits.Election }

// lead begins or advances a round if this member is the leader.
func (c *core) lead(s *situation) {
	switch r := c.running; {
	case s.leader != c.id:
		c.running = nil
	case r == nil:
		c.begin(s)
	case !r.proposed:
		if r.awaits(s, r.invited, func(id uint64) bool { return !slices.Contains(r.ready, id) }) {
			return
		}
		if !s.enough(r.ready) {
			c.abort(s, r.round.Token)
			return
		}
		r.proposed, r.deadline, c.out.propose = true, s.now.Add(c.roundTimeout()), r.round.Token
	case !r.awaits(s, r.ready, func(id uint64) bool { return !r.reported(id) }):
		c.finish(s)
	}
}

// awaits reports whether the current phase has time left for one of ids that is pending and still alive.
func (r *coordination) awaits(s *situation, ids []uint64, pending func(id uint64) bool) bool {
	return s.now.Before(r.deadline) &&
		slices.ContainsFunc(ids, func(id uint64) bool { return pending(id) && slices.Contains(s.announced, id) })
}

func (r *coordination) reported(id uint64) bool {
	return slices.ContainsFunc(r.reports, func(x report) bool { return x.Member == id })
}

// begin announces a round if one is due. A mixed cluster gets only requested passes, so that its log stays idle.
func (c *core) begin(s *situation) {
	underway := c.last != nil && !c.last.Ended
	periodic := c.limits.Interval > 0 && s.comparing() && (underway || !s.now.Before(c.dueAt))
	if s.now.Before(c.restUntil) || !periodic && (!c.requested || !s.quorate()) {
		return
	}
	c.token++
	r := &coordination{
		round:    round{Token: c.token, Bytes: c.limits.SliceBytes, Requested: c.requested},
		deadline: s.now.Add(c.limits.Election), invited: slices.Clone(s.announced),
	}
	if underway {
		r.round.Start, r.attempts = c.last.Next, c.last.Attempts
		r.round.Bytes = c.last.nextBytes(c.limits.SliceBytes)
	}
	c.running = r
	for _, id := range r.invited {
		announced := r.round
		c.send(id, message{Verdict: c.last, Announce: &announced})
	}
}

// nextBytes returns the size of the slice after this round, so that a slow disk gets slices that it can read in time.
// A slice that is repeated after a mismatch keeps its size.
func (v *verdict) nextBytes(most int64) int64 {
	switch {
	case slices.ContainsFunc(v.Reports, func(r report) bool { return r.Abstained != "" }):
		return max(v.Round.Bytes/8, most/64, 1)
	case v.Attempts > 0:
		return v.Round.Bytes
	}
	return min(2*v.Round.Bytes, most)
}

// coordinate takes a participant's message.
func (c *core) coordinate(s *situation, m message) {
	if m.Request && s.leader == c.id {
		c.requested = true
	}
	r := c.running
	if r == nil || !slices.Contains(r.invited, m.From) {
		return
	}
	switch token := r.round.Token; {
	case m.Ready == token && !slices.Contains(r.ready, m.From):
		r.ready = append(r.ready, m.From)
	case m.Declined == token:
		r.invited = without(r.invited, m.From)
	case m.Report != nil && m.Report.Token == token && m.Report.Member == m.From && !r.reported(m.From):
		if len(r.reports) == 0 || r.reports[0].Index == m.Report.Index {
			r.reports = append(r.reports, *m.Report)
		}
	default:
		return
	}
	c.lead(s)
}

// abort ends the round with this token, if it is running, without a verdict. It will be repeated.
func (c *core) abort(s *situation, token uint64) {
	if c.running != nil && c.running.round.Token == token {
		c.running, c.restUntil = nil, s.now.Add(2*c.limits.Election)
	}
}

// finish sends the verdict.
func (c *core) finish(s *situation) {
	r := c.running
	if len(r.reports) == 0 {
		c.abort(s, r.round.Token)
		return
	}
	c.running = nil
	v := &verdict{Round: r.round, Index: r.reports[0].Index, Reports: r.reports, Announced: s.announced}
	j := v.judge()
	unsettled := func(id uint64) bool {
		own := v.reportOf(id)
		return own == nil || !j.confirms(own) && (!own.Fenced || !j.refutes(own))
	}
	if r.attempts+1 < attemptsMax && slices.ContainsFunc(r.invited, unsettled) {
		v.Next, v.Attempts = r.round.Start, r.attempts+1
	} else {
		v.Next = v.successor(j)
		v.Ended = v.Next == mvcc.Position{}
	}
	for _, id := range s.announced {
		c.send(id, message{Verdict: v})
	}
}

// successor returns the start of the next slice. Without a majority it is the earliest that any member reported, so
// that nobody skips records. If nobody could read the slice, the pass ends.
func (v *verdict) successor(j judgement) (next mvcc.Position) {
	if j.majority != nil {
		return j.majority.Digest.Next
	}
	for _, r := range v.Reports {
		own := r.Digest.Next
		if r.sound() && own != (mvcc.Position{}) && (next == mvcc.Position{} || own.Before(next)) {
			next = own
		}
	}
	return next
}
