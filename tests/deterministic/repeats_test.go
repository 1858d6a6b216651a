package deterministic

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/replicate/peer"
)

// This file has the faults and scenarios for proposals that are bound to a term, and repeated in a later one.

// program is how a process treats the term of a forwarded proposal. A member may restart with another program.
type program int

const (
	honoursTerms program = iota
	stripsTerms          // releases up to 0.9.0 append or forward the proposal in any term
	etcdProgram          // a follower panics
)

func (s *simulation) drawPrograms() {
	s.programs = pick(s.rng, []program{honoursTerms}, []program{honoursTerms},
		[]program{honoursTerms, honoursTerms, stripsTerms}, []program{honoursTerms, stripsTerms, etcdProgram})
}

// connection returns the process at the other end of the stream to a member, or nil. It may have died unnoticed.
func (p *process) connection(to *member) *process {
	if p.streams[to] == nil || p.sim.refusing || p.sim.chance(0.3) {
		p.streams[to] = to.proc
	}
	return p.streams[to]
}

func (t transport) HonoursTerms(id uint64) bool {
	reader := t.connection(t.sim.member(id))
	return t.program == honoursTerms && reader != nil && reader.program == honoursTerms
}

// sendBound queues a proposal with a term. Like the real transport, it checks the connection when the message is due.
func (t transport) sendBound(to *member, m *raftpb.Message) {
	s := t.sim
	var queued time.Duration
	if s.chance(s.hazards.delay) {
		queued = s.upTo(6 * election)
	}
	s.after(queued, func() {
		reader := t.connection(to)
		if reader == nil || reader.program != honoursTerms || s.chance(s.hazards.loss) {
			t.notify(peer.Input{Unsent: []*raftpb.Message{m}})
		} else if t.alive() {
			t.send(to, m, reader)
		}
	})
}

// asItsProgram changes a received message to what this process's program makes of it.
func (p *process) asItsProgram(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgProp || m.GetTerm() == 0 {
		return
	}
	switch p.program {
	case honoursTerms:
	case stripsTerms:
		m.Term = nil
	case etcdProgram:
		if !*outcomesOnly {
			p.sim.fail("%s runs etcd, and was sent a proposal with a term", p.name)
		}
	}
}

// newestLeader returns the leader of the newest term, or nil if it has crashed or stepped down.
func (s *simulation) newestLeader() *process {
	running := s.running()
	i := slices.IndexFunc(running, func(p *process) bool {
		standing := p.stepped.Raft().Standing()
		return standing.Leading && standing.Term == s.newestTerm
	})
	if i < 0 {
		return nil
	}
	return running[i]
}

// loseLeaders strikes one leader after the other, while clients write through every member. The logs are short, so
// that a member often learns the outcome of its proposals only in a snapshot.
func (s *simulation) loseLeaders() error {
	return s.strikeLeaders(func(leader, other *process) {
		pick(s.rng, leader.pause, leader.isolate, leader.crash, leader.transfer, leader.transfer,
			func() { leader.stallUnderLoad() }, func() { other.deafen(); leader.transfer() })()
	})
}

// resignLeaders is like loseLeaders for leaders that ask to be replaced, also while another member has a fault.
func (s *simulation) resignLeaders() error {
	return s.strikeLeaders(func(leader, other *process) {
		leader.resign()
		pick(s.rng, func() {}, func() {}, other.pause, other.isolate, other.crash, other.deafen)()
	})
}

func (s *simulation) strikeLeaders(strike func(leader, other *process)) (err error) {
	defer s.finish(&err)
	s.draw()
	s.addFounders(pick(s.rng, 3, 3, 5))
	s.healAt = 24 * election
	s.hazards = hazards{powerLoss: 0.5, delay: pick(s.rng, 0, 0.05, 0.3), loss: pick(s.rng, 0, 0.05)}
	s.base.CatchUpEntries, s.valueBytesMax = pick[uint64](s.rng, 1, 1000), 8
	for _, m := range s.members {
		m.start()
	}
	s.repeat(heartbeat/2, func(*process) { pick(s.rng, s.running()...).write(1) })
	s.repeat(3*election, func(other *process) {
		if leader := s.newestLeader(); leader != nil {
			strike(leader, other)
		}
	})
	s.runFor(s.healAt)
	s.heal()
	return nil
}

// resign does what the leadership workers do when this leader's link is overloaded.
func (p *process) resign() {
	s, term := p.sim, p.stepped.Raft().Standing().Term
	for _, other := range s.running() {
		s.after(s.upTo(heartbeat/10), func() {
			other.do(func() error { return other.stepped.Raft().Replace(s.ctx, term) })
		})
		for range 4 {
			s.after(heartbeat/10+s.upTo(heartbeat), func() {
				other.do(func() error { return other.stepped.Raft().Campaign(s.ctx, term) })
			})
		}
	}
}

// deafen cuts the links to this member, but not those from it.
func (p *process) deafen() { p.sim.cut(func(_, to *member) bool { return to == p.member }) }

func TestNoRequestTakesEffectTwiceWhenLeadersAreLost(t *testing.T) {
	checkRepeats(t, (*simulation).loseLeaders)
}

func TestNoRequestTakesEffectTwiceWhenLeadersResign(t *testing.T) {
	checkRepeats(t, (*simulation).resignLeaders)
}

func checkRepeats(t *testing.T, scenario func(*simulation) error) {
	r := newRunner(t)
	for seed := *firstSeed; seed < *firstSeed+max(*seeds/4, 3); seed++ {
		if _, err := r.runWith(seed, scenario); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	t.Logf("%+v", r.counts)
	if r.counts.repeats == 0 {
		t.Error("no request was repeated")
	}
}

// failedWrites loses the leader of a healthy cluster, while clients write through the others. It returns how many of
// those writes are not acknowledged.
func (s *simulation) failedWrites(lose func(*process)) (failed int, err error) {
	defer s.finish(&err)
	s.draw()
	s.addFounders(3)
	s.hazards, s.healAt, s.latency = hazards{}, 0, heartbeat/10
	for task := range s.taskDelay {
		s.taskDelay[task] = heartbeat / 100
	}
	s.programs, s.base.CatchUpEntries, s.base.LogBytes = []program{honoursTerms}, 1000, 0
	s.heal()
	s.runFor(election)
	leader := s.newestLeader()
	others := slices.DeleteFunc(s.running(), func(p *process) bool { return p == leader })
	s.after(heartbeat+s.upTo(heartbeat), func() { lose(leader) })
	var writes []*request
	for range 40 {
		writes = append(writes, pick(s.rng, others...).write(1))
		s.runFor(heartbeat / 4)
	}
	s.runFor(12 * election)
	return len(slices.DeleteFunc(writes, func(r *request) bool { return r.acknowledged })), nil
}

func TestWritesThroughOtherMembersSurviveTheLeadersLoss(t *testing.T) {
	cut := func(p *process, which func(from, to *member) bool) {
		for _, from := range p.sim.members {
			for _, to := range p.sim.members {
				if which(from, to) {
					p.sim.link(from, to).cutUntil = time.Hour
				}
			}
		}
	}
	r := newRunner(t)
	for _, fault := range []struct {
		name string
		lose func(*process)
	}{
		{"killed", func(p *process) { p.sim.refusing = true; p.crash() }},
		{"hands over", (*process).transfer},
		{"resigns", (*process).resign},
		{"vanishes", func(p *process) { cut(p, func(from, to *member) bool { return from == p.member || to == p.member }) }},
		{"hears no peer", func(p *process) { cut(p, func(_, to *member) bool { return to == p.member }) }},
		{"pauses", func(p *process) {
			for task := range tasks {
				p.stalled[task] = p.sim.now + 4*election
			}
		}},
	} {
		for seed := *firstSeed; seed < *firstSeed+max(*seeds/100, 2); seed++ {
			var failed int
			_, err := r.runWith(seed, func(s *simulation) (err error) {
				failed, err = s.failedWrites(fault.lose)
				return err
			})
			if err != nil || failed > 0 {
				t.Errorf("the leader %s, seed %d: %d writes failed; error %v", fault.name, seed, failed, err)
			}
		}
	}
}
