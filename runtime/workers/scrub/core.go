package scrub

import (
	"fmt"
	"slices"
	"time"

	"sluice/runtime/workers/fence"
	"sluice/stages/apply/mvcc"
)

const (
	// SliceBytes is the amount of records that one round covers.
	SliceBytes = 32 << 20
	// ViewTimeout is how long a member holds a round's view before it abstains. A view delays the reuse of pages.
	ViewTimeout = 5 * time.Second

	bytesPerSecond    = 8 << 20
	strikesToFence    = 2 // consecutive rounds
	requestBackoffMax = 10 * time.Minute
)

// Limits are the fixed parameters of scrubbing.
type Limits struct {
	Interval    time.Duration // pause between passes; with 0, only requested passes run and none fences this member
	Election    time.Duration // election timeout
	ViewTimeout time.Duration
	SliceBytes  int64
}

// situation is the member's state at the time of an input.
type situation struct {
	now        time.Time
	leader     uint64
	fenced     bool
	installs   int // snapshots installed since the start
	membership membership
	announced  []uint64 // members that have announced this member's apply version, itself included
	mixed      bool     // a connected member has announced no version or another one

	precautionary bool // fenced, but not outvoted
	repaired      bool // fenced, with an unconfirmed copy of a peer's database
}

// enough reports whether the members ids can hold a round. A sole voter needs a round of its own only to lift its
// fence.
func (s *situation) enough(ids []uint64) bool {
	return (len(ids) > 1 || s.precautionary) && s.membership.countVoters(ids) >= s.membership.majority()
}

// quorate reports whether enough members can take part in a round.
func (s *situation) quorate() bool { return s.enough(s.announced) }

// comparing reports whether the cluster runs periodic passes.
func (s *situation) comparing() bool { return s.quorate() && !s.mixed }

// status is the published result of scrubbing.
type status struct {
	passAgreed, mismatch                   bool
	passBegan, cleanPassBegan, cleanPassAt time.Time
}

// effects are the core's outputs, in the order in which the shell carries them out.
type effects struct {
	expect    *round // take a view at this round's entry
	response  *report
	mismatch  *verdict
	raise     fence.Reason
	detail    string // for raise
	lift      bool
	passed    string // "compared" or "self-check": this member has completed a clean pass
	send      []message
	propose   uint64 // token
	selfCheck *round
}

// coverage is the part of the store that was confirmed without a gap, from its start.
type coverage struct {
	began  time.Time // zero if nothing is covered
	next   mvcc.Position
	whole  bool
	fenced bool // throughout, so the pass can lift the fence
}

// core makes all decisions. It is a participant on every member, and a coordinator on the leader.
type core struct {
	id       uint64
	limits   Limits
	out      effects
	status   status
	installs int

	// The schedule, which every member follows.
	last      *verdict  // the latest one
	requested bool      // a member asked for the current or the next pass
	dueAt     time.Time // of the next periodic pass
	restUntil time.Time // no round begins before it

	// As a participant.
	leader      uint64 // of the latest announcement
	response    report // to the latest round
	respondedAt time.Time
	strikes     int
	covered     coverage
	sawMismatch bool // in the current pass

	// As a member that needs a pass.
	disputed []uint64 // the members that reported in the last round with a mismatch
	wanted   bool
	askAt    time.Time
	backoff  time.Duration
	present  int // members that were announced at the last tick

	// As the leader.
	token   uint64 // the last one used
	running *coordination

	self selfCheck
}

// newCore returns the core of a member that has just started. seed must be random: it makes tokens unique.
func newCore(id, seed uint64, limits Limits, s *situation) *core {
	due := s.now.Add(limits.Interval)
	return &core{
		id: id, limits: limits, token: seed >> 1, installs: s.installs, wanted: s.fenced,
		dueAt: due, self: selfCheck{idleSince: s.now},
	}
}

func (c *core) send(to uint64, m message) {
	m.From, m.To = c.id, to
	c.out.send = append(c.out.send, m)
}

// pause returns the time that keeps a pass at its rate after a slice of this size.
func pause(bytes int64) time.Duration {
	return time.Duration(min(bytes, 2*SliceBytes)) * time.Second / bytesPerSecond
}

func (c *core) tick(s *situation) {
	c.observe(s)
	if s.precautionary && len(s.announced) > c.present { // a member that has returned may decide
		c.wanted, c.askAt, c.backoff = true, s.now, 0
	}
	// A member that was removed may be the one that differed. Only a pass that begins without it can show that.
	if c.status.mismatch && slices.ContainsFunc(c.disputed, s.membership.lacks) && c.last.Ended {
		c.disputed, c.wanted, c.askAt, c.backoff = nil, true, s.now, 0
	}
	c.present = len(s.announced)
	if c.wanted && s.leader != 0 && s.quorate() && !s.now.Before(c.askAt) {
		c.send(s.leader, message{Request: true})
		c.askAt = s.now.Add(2 * c.limits.Election)
	}
	c.lead(s)
	c.checkSelf(s)
}

// observe forgets the results for data that a snapshot has replaced.
func (c *core) observe(s *situation) {
	if s.installs == c.installs {
		return
	}
	c.installs, c.strikes, c.response.Token = s.installs, 0, 0
	if s.fenced {
		c.wanted, c.askAt, c.backoff = true, s.now, 0
	}
	c.status.passAgreed = false
	c.cover(coverage{})
	c.self.began, c.self.next, c.self.faulted = time.Time{}, mvcc.Position{}, false
}

func (c *core) receive(s *situation, m message) {
	c.observe(s)
	if m.Verdict != nil {
		c.conclude(s, m.Verdict)
	}
	switch r := m.Announce; {
	case r == nil:
		c.coordinate(s, m)
	case c.limits.Interval == 0 && !r.Requested && !s.fenced:
		c.send(m.From, message{Declined: r.Token})
	default:
		c.leader, c.out.expect = m.From, r
		c.send(m.From, message{Ready: r.Token})
	}
}

// checked takes the result of reading a slice. installs is the number of snapshots installed before its view.
func (c *core) checked(s *situation, r report, installs int) {
	c.observe(s)
	r.Member, r.Fenced, r.Precautionary, r.Repaired = c.id, s.fenced, s.precautionary, s.repaired
	if installs != s.installs {
		r.Fault, r.Abstained = "", "a snapshot has replaced the database"
	}
	switch {
	case r.Token == 0:
		c.out.response = &r
		c.checkedSelf(s, &r)
	case r.Index > c.response.Index:
		c.response, c.respondedAt, c.out.response = r, s.now, &r
		c.send(c.leader, message{Report: &r})
	}
}

// conclude follows a verdict.
func (c *core) conclude(s *situation, v *verdict) {
	if c.last != nil && v.Index <= c.last.Index {
		return
	}
	j := v.judge()
	c.sawMismatch = j.mismatch || c.sawMismatch && !v.Round.first()
	if j.mismatch {
		c.status.mismatch, c.self.failed, c.out.mismatch = true, false, v
		c.disputed = nil
		for _, r := range v.Reports {
			c.disputed = append(c.disputed, r.Member)
		}
	}
	// The verdict on an earlier round is void: this member has since voted as an unfenced one.
	if own := v.reportOf(c.id); own != nil && own.Token == c.response.Token {
		c.weigh(s, v, j, own)
	}
	if v.Ended {
		c.endPass(s)
	}
	c.schedule(s, v)
}

// weigh draws the consequences of a verdict for this member.
func (c *core) weigh(s *situation, v *verdict, j judgement, own *report) {
	switch {
	case j.confirms(own):
		c.strikes = 0
		c.extend(v.Round, own)
		return
	case !j.refutes(own):
		c.strikes = 0
		return
	}
	c.cover(coverage{})
	c.status.passAgreed, c.wanted = false, false // another pass would only find the same
	if !j.binding || !own.Membership.equal(s.membership) || c.limits.Interval == 0 && !s.fenced {
		c.strikes = 0
		return
	}
	c.strikes++
	if c.strikes < strikesToFence && !s.fenced {
		return
	}
	c.out.detail = fmt.Sprintf("%s at index %d, in the slice from revision %d: %s",
		fence.OutvotedDetail, v.Index, v.Round.Start.Revision, difference(own, j.majority))
	switch {
	case !own.Membership.equal(j.majority.Membership):
		c.out.raise = fence.MembershipDiffers
	case own.Fault != "":
		c.out.raise = fence.Damaged
	default:
		c.out.raise = fence.DataDiffers
	}
}

// extend adds a confirmed slice to the coverage, unless that would leave a gap.
func (c *core) extend(r round, own *report) {
	next := c.covered
	switch {
	case r.first():
		next = coverage{began: c.respondedAt, fenced: true}
	case next.began.IsZero() || next.whole || next.next.Before(r.Start) || r.Start.Last < next.next.Last:
		return
	}
	next.next, next.whole = own.Digest.Next, own.Digest.Next == mvcc.Position{}
	next.fenced = next.fenced && own.Fenced
	c.cover(next)
}

func (c *core) cover(part coverage) { c.covered, c.status.passBegan = part, part.began }

func (c *core) endPass(s *situation) {
	if c.covered.whole {
		c.status.passAgreed, c.status.mismatch = true, c.sawMismatch
		c.out.lift = s.fenced && c.covered.fenced
		// A majority that has just become unfenced can now fence the member that differs, so it asks for another pass.
		again := s.precautionary && c.sawMismatch
		c.wanted, c.backoff = s.fenced && (!c.out.lift || again), 0
		c.passClean(s, c.covered.began, "compared")
	} else if c.sawMismatch {
		c.status.passAgreed, c.wanted = false, c.wanted && s.fenced
	}
	c.cover(coverage{})
}

func (c *core) passClean(s *situation, began time.Time, kind string) {
	c.status.cleanPassBegan, c.status.cleanPassAt, c.out.passed = began, s.now, kind
}

// schedule adopts the leader's progress.
func (c *core) schedule(s *situation, v *verdict) {
	var bytes int64
	// If every voter is fenced, the cluster is out of service until the pass ends, so it is not paced.
	serving := func(r report) bool { return !r.Fenced && slices.Contains(r.Membership.Voters, r.Member) }
	outage := !slices.ContainsFunc(v.Reports, serving) && v.judge().majority != nil
	for _, r := range v.Reports {
		if !outage {
			bytes = max(bytes, r.Digest.Bytes)
		}
		if r.Abstained != "" {
			bytes = max(bytes, bytesPerSecond*int64(c.limits.Election/time.Millisecond)/1000)
		}
	}
	c.last, c.restUntil = v, s.now.Add(pause(bytes))
	c.requested = !v.Ended && (c.requested || v.Round.Requested)
	if own := v.reportOf(c.id); own != nil && own.Abstained == "" {
		c.self.idleSince = s.now
	}
	if !v.Ended {
		c.askAt = c.restUntil.Add(c.roundTimeout())
		return
	}
	c.dueAt = s.now.Add(c.limits.Interval)
	c.askAt = s.now.Add(max(c.backoff, c.limits.Election))
	c.backoff = min(max(2*c.backoff, c.limits.Election), requestBackoffMax) // until a pass confirms this member
}

// without returns ids without id.
func without(ids []uint64, id uint64) []uint64 {
	return slices.DeleteFunc(ids, func(other uint64) bool { return other == id })
}
