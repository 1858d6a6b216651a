package deterministic

import (
	"math/rand/v2"
	"time"

	shipped "sluice/runtime/member"
)

// hazards are the probabilities of faults that accompany an event. The zero value is a healthy cluster.
type hazards struct {
	loss, delay, duplicate float64 // of a message
	powerLoss              float64 // of a crash; otherwise it is a kill
	stallInElection        float64 // of the log disk, when a member is without a leader
	cancel                 float64 // of a write, by its client

	crashAfterElection, crashAfterVote, crashAfterReply, crashAfterChange float64
	crashInBoot, crashInInstall, crashInCatchUp, crashInRead              float64
}

// drawHazards leaves many hazards out of each run: with all of them at once, a cluster never gets far.
func drawHazards(rng *rand.Rand) hazards {
	maybe := func(p float64) float64 { return pick(rng, 0, 0, p/4, p) }
	return hazards{
		loss: maybe(0.15), delay: maybe(0.1), duplicate: maybe(0.1), powerLoss: pick(rng, 0.2, 0.8, 1),
		stallInElection: maybe(0.3), cancel: maybe(0.2),
		crashAfterElection: maybe(0.7), crashAfterVote: maybe(0.3), crashAfterReply: maybe(0.05),
		crashAfterChange: maybe(1), crashInBoot: maybe(0.3),
		crashInInstall: maybe(0.7), crashInCatchUp: maybe(0.3), crashInRead: maybe(0.5),
	}
}

// disruption is a fault or an operator's action that strikes a process at a random time.
type disruption struct {
	name   string
	inject func(*process)
}

var disruptions = []disruption{
	{"log disk stalls", func(p *process) { p.stall(shipped.TaskPersist, shipped.TaskReread) }},
	{"database disk stalls", func(p *process) { p.stall(shipped.TaskCommit, shipped.TaskFlush, shipped.TaskSnapshot) }},
	{"apply stalls", func(p *process) { p.stall(shipped.TaskApply, shipped.TaskApplyWork, shipped.TaskSeal) }},
	{"log disk stalls under load", func(p *process) { p.stallUnderLoad() }},
	{"log disk slows down", (*process).slowDown},
	{"crashes in a stall", inStall((*process).crash)},
	{"cluster crashes in a stall", inStall((*process).crashAll)},
	{"transfers leadership in a stall", inStall((*process).transfer)},
	{"follows in a stall, under reads", (*process).readInStall},
	{"takes a backup in a stall", inStall((*process).backUp)},
	{"writes in isolation", (*process).writeInIsolation},
	{"process pauses", (*process).pause},
	{"is isolated", (*process).isolate},
	{"network splits", (*process).split},
	{"links fail one way", (*process).cutRandomLinks},
	{"crashes", (*process).crash},
	{"crashes in a write", func(p *process) { p.disk.fuse = 1 + p.sim.rng.IntN(8) }},
	{"is outvoted", (*process).outvote},
	{"is outvoted without a leader", func(p *process) { p.campaign(); p.outvote() }},
	{"cluster crashes", (*process).crashAll},
	{"transfers leadership", (*process).transfer},
	{"replaces a dead leader", (*process).campaign},
	{"changes membership", (*process).changeMembership},
	{"removes a member", (*process).removeMember},
	{"changes membership repeatedly", (*process).reconfigure},
	{"gets concurrent membership changes", (*process).reconfigureAtOnce},
	{"misses membership changes", func(p *process) { p.isolate(); pick(p.sim.rng, p.sim.running()...).reconfigure() }},
}

// drawDisruptions returns a random subset, in which repeats give weight.
func drawDisruptions(rng *rand.Rand) (mix []disruption) {
	for range 2 + rng.IntN(8) {
		mix = append(mix, pick(rng, disruptions...))
	}
	return mix
}

// outageEnd returns the end of a fault that begins now.
func (s *simulation) outageEnd() time.Duration {
	return min(s.now+s.upTo(pick(s.rng, election, 4*election, 10*election)), s.healAt)
}

func (p *process) stall(list ...shipped.Task) {
	until := p.sim.outageEnd()
	for _, task := range list {
		p.stalled[task] = until
	}
}

func (p *process) pause() {
	until := p.sim.outageEnd()
	for task := range tasks {
		p.stalled[task] = until
	}
}

func (s *simulation) cut(which func(from, to *member) bool) {
	until := s.outageEnd()
	for _, from := range s.members {
		for _, to := range s.members {
			if which(from, to) {
				s.link(from, to).cutUntil = until
			}
		}
	}
}

func (p *process) isolate() {
	p.sim.cut(func(from, to *member) bool { return from == p.member || to == p.member })
}

func (p *process) split() {
	side := map[*member]bool{}
	for _, m := range p.sim.members {
		side[m] = p.sim.chance(0.5)
	}
	p.sim.cut(func(from, to *member) bool { return side[from] != side[to] })
}

func (p *process) cutRandomLinks() { p.sim.cut(func(_, _ *member) bool { return p.sim.chance(0.3) }) }

func (p *process) crashAll() {
	for _, other := range p.sim.running() {
		other.crash()
	}
}

func (p *process) transfer() {
	to := pick(p.sim.rng, p.sim.running()...)
	p.do(func() error { return p.stepped.Raft().Transfer(p.sim.ctx, to.id) })
}

// campaign does what the failover worker does after the leader's connections break, whether the leader is dead or not.
func (p *process) campaign() {
	for _, other := range p.sim.running() {
		other.do(func() error { return other.stepped.Raft().Forget(p.sim.ctx) })
	}
	p.sim.after(p.sim.upTo(heartbeat/4), func() {
		p.do(func() error { return p.stepped.Raft().Campaign(p.sim.ctx, max(p.stepped.Raft().Standing().Term, 1)) })
	})
}

func (p *process) reconfigure() {
	for range 3 {
		p.sim.after(p.sim.upTo(min(election, p.sim.healAt-p.sim.now)), p.changeMembership)
	}
}

// reconfigureAtOnce sends several changes at the same time, to this member and to others.
func (p *process) reconfigureAtOnce() {
	for range 2 + p.sim.rng.IntN(3) {
		pick(p.sim.rng, p, pick(p.sim.rng, p.sim.running()...)).changeMembership()
	}
}
