package scrub

import (
	"time"

	"sluice/stages/apply/mvcc"
)

// selfCheck is a pass that compares only this member's database, index and caches.
type selfCheck struct {
	idleSince time.Time // the last round or the end of the last self-check
	began     time.Time // zero unless a pass is under way
	next      mvcc.Position
	reading   bool
	restUntil time.Time
	attempts  int
	faulted   bool // in this pass
	failed    bool // status.mismatch comes from a self-check alone, so a clean one clears it
}

// checkSelf asks for the next slice of a self-check if no rounds reach this member. In a cluster that should have
// rounds, it first gives them another interval.
func (c *core) checkSelf(s *situation) {
	self := &c.self
	joining := len(s.membership.Voters) == 0 // there is no data to check yet
	if c.limits.Interval == 0 || joining || self.reading || s.now.Before(self.restUntil) {
		return
	}
	if self.began.IsZero() {
		idle := s.now.Sub(self.idleSince)
		if s.comparing() {
			idle -= c.limits.Interval + 2*c.roundTimeout()
		}
		if idle < c.limits.Interval {
			return
		}
		self.began = s.now
		if c.covered.began.IsZero() {
			c.status.passBegan = s.now
		}
	}
	self.reading = true
	c.out.selfCheck = &round{Start: self.next, Bytes: max(c.limits.SliceBytes>>(3*self.attempts), 1)} // for a slow disk
}

func (c *core) checkedSelf(s *situation, r *report) {
	self := &c.self
	self.reading, self.restUntil = false, s.now.Add(pause(r.Digest.Bytes))
	switch {
	case self.began.IsZero(): // a snapshot has ended the pass
		return
	case r.Abstained != "":
		self.restUntil = s.now.Add(c.limits.Election)
		self.attempts++
		if self.attempts < attemptsMax {
			return
		}
	case r.Fault != "":
		self.failed = self.failed || !c.status.mismatch
		c.status.mismatch, c.status.passAgreed = true, false
		c.out.mismatch = &verdict{Round: round{Start: self.next}, Index: r.Index, Reports: []report{*r}}
		c.cover(coverage{})
		self.faulted = true
		fallthrough // the pass continues if it can, to find all changed values
	case r.Digest.Next != mvcc.Position{} || self.faulted:
		self.next, self.attempts = r.Digest.Next, 0
		if self.next != (mvcc.Position{}) {
			return
		}
	default:
		// A self-check cannot refute what a comparison has found, unless there is nobody left to compare with.
		alone := len(s.membership.Voters)+len(s.membership.Learners) == 1
		c.status.mismatch = c.status.mismatch && !self.failed && !alone
		self.failed = false
		// Nor does it replace a comparison that should have run: the alert for overdue scrubs must fire.
		if !c.status.mismatch && !s.fenced && !s.comparing() {
			c.passClean(s, self.began, "self-check")
		}
	}
	c.status.passBegan = c.covered.began
	*self = selfCheck{idleSince: s.now, restUntil: self.restUntil, failed: self.failed}
}
