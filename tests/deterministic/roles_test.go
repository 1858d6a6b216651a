package deterministic

import (
	"context"
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	shipped "sluice/runtime/member"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer"
	"sluice/tests/testkit/longtest"
)

var roleSeeds = flag.Uint64("role-seeds", longtest.PickOfThree[uint64](2, 10, 30), "number of seeds for learner roles")

// rolesSimulation is a run in which leaders promote learners and replace dead voters. The decisions and their guard
// are the shipped code. The status requests between members are modelled.
type rolesSimulation struct {
	*simulation
	tally    *roleCounts
	limit    time.Duration // --replace-dead-after
	machines map[*member]*machine
	pollers  map[*process]*poller

	changes     map[uint64]*automaticChange // by request ID
	pending     []*automaticChange          // in replicate's intake
	checkedUpTo uint64                      // index in the history
	lastRemoval time.Duration
	healing     bool
}

// roleCounts shows what the runs exercised.
type roleCounts struct{ removals, standbys, learners, dropped int }

// machine is the part of a member's status that outlives its processes.
type machine struct {
	role        string // empty for a release that announces nothing and makes no automatic change
	fencedUntil time.Duration
}

// poller is a process's view of its peers.
type poller struct {
	peer.Inbox
	sim      *simulation
	silence  map[uint64]time.Duration
	reached  map[uint64]time.Duration // when a poll last reached each peer
	received map[uint64]time.Duration // when each peer's last raft message arrived
}

func (p *poller) Receive(ctx context.Context, in peer.Input) error {
	for _, m := range in.Messages {
		p.received[m.GetFrom()] = p.sim.now
	}
	return p.Inbox.Receive(ctx, in)
}

func TestAutomaticMembershipChangesAreSafe(t *testing.T) {
	r, tally := newRunner(t), roleCounts{}
	for seed := *firstSeed; seed < *firstSeed+*roleSeeds; seed++ {
		_, err := r.runWith(seed, func(s *simulation) error {
			return (&rolesSimulation{simulation: s, tally: &tally}).run()
		})
		if err != nil {
			t.Fatalf("seed %d: %v\nreplay: go test ./tests/deterministic -run AutomaticMembership -seed %d "+
				"-role-seeds 1 -print-trace", seed, err, seed)
		}
	}
	t.Logf("%+v %+v", tally, r.counts)
	if *roleSeeds >= 30 && min(tally.removals, tally.standbys, tally.learners, tally.dropped) == 0 {
		t.Error("some kind of change never happened")
	}
}

func (s *rolesSimulation) run() (err error) {
	defer s.finish(&err)
	s.draw()
	s.addFounders(pick(s.rng, 0, 3, 5))
	s.healAt, s.limit, s.lastRemoval = 40*election, pick(s.rng, 2*election, 5*election, 12*election), math.MinInt64/2
	s.base.ReplaceDeadAfter, s.base.LearnerFirst = s.limit, s.chance(0.5)
	s.base.LearnerPromoteLag = pick[uint64](s.rng, 0, 0, 0, 5)
	s.hazards.loss, s.hazards.delay = s.hazards.loss/8, s.hazards.delay/8 // or no learner is ever stable
	s.machines, s.pollers, s.changes = map[*member]*machine{}, map[*process]*poller{}, map[uint64]*automaticChange{}
	s.afterEvent = s.observe
	for _, m := range s.members {
		s.machines[m] = &machine{role: pick(s.rng, append(slices.Repeat([]string{"voter"}, 11), "")...)}
		m.start()
	}
	faults := s.faults()
	s.repeat(pick(s.rng, 6*election, 12*election), func(p *process) {
		d := pick(s.rng, faults...)
		s.trace(p.name, d.name)
		d.inject(p)
	})
	s.repeat(3*election, s.addLearner)
	s.repeat(40*election, s.kill)
	s.repeat(2*election, (*process).serveClient)
	s.runFor(s.healAt)
	s.awaitReplacements()
	for _, m := range s.members {
		m.offUntil = 0
	}
	s.healing = true
	s.healAt = s.now
	s.heal()
	return nil
}

// faults returns some of the general disruptions, and outages around the limit.
func (s *rolesSimulation) faults() []disruption {
	general := slices.DeleteFunc(drawDisruptions(s.rng), func(d disruption) bool {
		return strings.Contains(d.name, "membership") // these add machines without a role
	})
	return append(general[:min(len(general), 3)],
		disruption{"dies", s.kill},
		disruption{"and another member die", func(p *process) { s.kill(pick(s.rng, s.running()...)); s.kill(p) }},
		disruption{"is down for about the limit", func(p *process) { s.switchOff(p.member, s.now+s.upTo(2*s.limit)) }},
		disruption{"is fenced", func(p *process) {
			s.machines[p.member].fencedUntil = min(s.now+s.upTo(40*election), s.healAt)
		}},
		disruption{"loses one peer", func(p *process) {
			other := pick(s.rng, s.members...)
			s.link(p.member, other).cutUntil = min(s.now+s.upTo(30*election), s.healAt)
		}},
	)
}

// kill switches p off until the end of the run, unless the remaining voters would be no quorum.
func (s *rolesSimulation) kill(p *process) {
	voters := s.history.membership().voters
	left := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool {
		return id == p.id || s.member(id).offUntil == math.MaxInt64
	})
	if len(left) >= quorumOf(voters) && slices.Contains(voters, p.id) {
		s.switchOff(p.member, math.MaxInt64)
	}
}

func (s *rolesSimulation) switchOff(m *member, until time.Duration) {
	m.offUntil = max(m.offUntil, until)
	if m.proc != nil {
		m.crash()
	}
	if until < math.MaxInt64 {
		s.after(until-s.now, m.start)
	}
}

func (s *rolesSimulation) addLearner(p *process) {
	if s.history.last() < uint64(len(s.founders)) || len(s.history.membership().learners) >= 3 || len(s.members) > 9 {
		return
	}
	m := s.members[len(s.members)-1] // an addition that was lost is repeated
	if m.founder || s.history.removed(m.id) || slices.Contains(s.history.membership().all(), m.id) {
		m = s.addMachine()
		s.machines[m] = &machine{role: pick(s.rng, "standby", "standby", "standby", "standby", "voter", "replica", "")}
	}
	p.proposeChange(members.Add(members.Member{ID: m.id, PeerURLs: peerURLs(m.name), IsLearner: true}))
}

// observe runs after every event. It starts the workers of new processes and checks the automatic changes.
func (s *rolesSimulation) observe() {
	for _, m := range s.members {
		if p := m.proc; p != nil && s.pollers[p] == nil {
			s.pollers[p] = &poller{
				Inbox: p.ports.Inbox, sim: s.simulation,
				reached: map[uint64]time.Duration{}, received: map[uint64]time.Duration{},
			}
			p.ports.Inbox = s.pollers[p]
			p.every(election, func() error { s.poll(p); return nil })
			s.after(s.upTo(election), func() { s.review(p) })
		}
	}
	s.pending = slices.DeleteFunc(s.pending, s.checkProposed)
	for ; s.checkedUpTo < s.history.last(); s.checkedUpTo++ {
		if c := s.changes[decode(s.history[s.checkedUpTo+1].entry).id]; c != nil {
			s.checkCommitted(c, s.checkedUpTo+1)
		}
	}
}

func (s *rolesSimulation) paused(p *process) bool { return p.stalled[shipped.TaskReplicate] > s.now }

// fenced is false for a release that announces nothing, because such a release has no fence.
func (s *rolesSimulation) fenced(m *member) bool {
	return s.machines[m].role != "" && s.machines[m].fencedUntil > s.now
}

func (s *rolesSimulation) reaches(p *process, m *member) bool {
	return m == p.member || m.proc != nil && !s.paused(m.proc) &&
		max(s.link(p.member, m).cutUntil, s.link(m, p.member).cutUntil) <= s.now
}

// poll counts each peer's silence in polls, as the status board does.
func (s *rolesSimulation) poll(p *process) {
	if s.paused(p) {
		return
	}
	state, silence := s.pollers[p], map[uint64]time.Duration{}
	for _, id := range s.history[p.applied].membership.all() {
		if s.reaches(p, s.member(id)) {
			state.reached[id] = s.now
		} else if before, silent := state.silence[id]; silent {
			silence[id] = before + election
		} else {
			silence[id] = 0
		}
	}
	state.silence = silence
}

// review runs the reviews of p. Time passes between their steps, and faults strike in between.
func (s *rolesSimulation) review(p *process) {
	if !p.alive() || s.machines[p.member].role == "" {
		return
	}
	var review *shipped.SteppedReview
	if !s.paused(p) {
		review = p.stepped.BeginReview()
	}
	if review == nil {
		s.after(election, func() { s.review(p) })
		return
	}
	polled, facts := s.requestStatus(p), s.facts(p)
	took := pick(s.rng, 0, s.latency, election)
	s.after(took, func() {
		if !p.alive() {
			return
		}
		facts.change, facts.guard = review.Decide(s.now, polled)
		if facts.change == nil {
			s.after(election-took, func() { s.review(p) })
			return
		}
		s.after(s.interfere(facts), func() {
			s.propose(facts)
			s.after(election-took, func() { s.review(p) })
		})
	})
}

func (s *rolesSimulation) requestStatus(p *process) map[uint64]shipped.SteppedStatus {
	polled := map[uint64]shipped.SteppedStatus{}
	for _, m := range s.members {
		switch {
		case !s.reaches(p, m):
		case m != p.member && s.chance(s.hazards.loss):
			polled[m.id] = shipped.SteppedStatus{Connected: true}
		default:
			polled[m.id] = shipped.SteppedStatus{
				Connected: true, Role: s.machines[m].role, Applied: m.proc.applied, Fenced: s.fenced(m),
				Silence: s.pollers[m.proc].silence,
			}
		}
	}
	return polled
}

// interfere sometimes invalidates a decision, and returns how long its proposal is delayed.
func (s *rolesSimulation) interfere(c *automaticChange) time.Duration {
	if s.healing || s.chance(0.6) {
		return 0
	}
	p := c.leader
	pick(s.rng, p.transfer, p.campaign, p.removeMember, func() { s.addLearner(p) }, func() {
		m := s.member(c.change.GetNodeId()) // it was only slow to restart
		m.offUntil = 0
		m.start()
	})()
	return s.upTo(2 * election)
}

func (s *rolesSimulation) propose(c *automaticChange) {
	id := uint64(len(s.changes) + 1)
	s.requests[id] = &request{began: s.now, committed: s.history.last(), membership: true, strict: true}
	c.change.Id, s.changes[id] = &id, c
	s.trace(c.leader.name, fmt.Sprint("decided ", c.change.GetType(), " of ", s.member(c.change.GetNodeId()).name), id)
	c.leader.do(func() (err error) {
		c.proposed, err = c.leader.stepped.Raft().ProposeGuarded(s.ctx, c.change, c.guard)
		s.pending = append(s.pending, c)
		return err
	})
}
