package deterministic

import (
	"time"

	shipped "sluice/runtime/member"
	"sluice/stages/wire"
)

// scrubber is the scrubber of one process, and its shipped.ScrubWorld.
type scrubber struct {
	*shipped.SteppedScrubber
	s *scrubSimulation
	p *process
}

// tick gives each new process a scrubber, and ticks all of them.
func (s *scrubSimulation) tick() {
	for _, p := range s.running() {
		if s.scrubbers[p] == nil {
			x := &scrubber{s: s, p: p}
			x.SteppedScrubber, s.scrubbers[p] = p.stepped.Scrub(x, s.rng.Uint64(), s.sliceBytes), x
		}
		s.scrubbers[p].run(func() error { s.scrubbers[p].Tick(); return nil })
	}
	s.after(heartbeat, s.tick)
}

// run is process.do, but waits while the process is paused.
func (x *scrubber) run(op func() error) {
	if wait := x.p.stalled[shipped.TaskReplicate] - x.s.now; wait > 0 {
		x.s.after(wait, func() { x.run(op) })
		return
	}
	x.p.do(op)
}

func (x *scrubber) Now() time.Time { return time.Unix(1, 0).Add(x.s.now) }
func (x *scrubber) Fenced() bool   { return x.s.condition(x.p.member).fenced }

func (x *scrubber) SetFenced(fenced bool) { x.s.checkFence(x.p, fenced) }

// Announced knows a member that is up, also across a partition: announcements stay valid for a while.
func (x *scrubber) Announced(id uint64) (known, sameVersion bool) {
	other := x.s.member(id)
	return other.proc != nil, x.s.condition(other).otherVersion == x.s.condition(x.p.member).otherVersion
}

func (x *scrubber) Send(to uint64, message []byte) {
	deliver := func(receiver *process) {
		if other := x.s.scrubbers[receiver]; other != nil {
			other.run(func() error { return other.Receive(message) })
		}
	}
	transport{x.p}.transmit(x.s.member(to), deliver)
	if x.s.chance(x.s.hazards.duplicate) {
		transport{x.p}.transmit(x.s.member(to), deliver)
	}
}

func (x *scrubber) Propose(r *wire.Request) {
	x.s.tally.rounds++
	x.s.after(x.s.upTo(heartbeat/10), func() { x.p.submit(r) })
}

func (x *scrubber) Later(task func()) {
	delay := x.s.upTo(heartbeat)
	if x.s.chance(x.s.hazards.delay) {
		delay = x.s.upTo(6 * election)
	}
	x.s.after(delay, func() { x.run(func() error { task(); return nil }) })
}

func (x *scrubber) Damage(from, to int64) (flipped uint32, fault bool) {
	c := x.s.condition(x.p.member)
	if c.damage == nil || c.damage.revision < from || c.damage.revision >= to {
		return 0, false
	}
	c.suspect = x.p
	return c.damage.flipped, c.damage.fault
}
