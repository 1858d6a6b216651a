package deterministic

import (
	"flag"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	shipped "sluice/runtime/member"
	"sluice/stages/apply/members"
	"sluice/stages/wire"
	"sluice/tests/testkit/longtest"
)

var states = flag.Uint64("states", longtest.PickOfThree[uint64](10, 130, 400), "number of generated states")

const (
	// serviceMax is how long a majority may take to commit and apply a write. One slow disk adds slowSyncsMax of its
	// syncs, and a stopped member adds nothing.
	serviceMax   = 40 * election
	slowSyncsMax = 40
	// afterSlowLinksMax replaces serviceMax when slow links have just recovered. It allows for the messages that are
	// still on their way, and for a few split votes.
	afterSlowLinksMax = 12 * election

	// A tight volume has less than one segment beyond its reserve, so the member purges its log early.
	tightSegmentBytes = 1 << 20
	tightReserveBytes = 48 << 20
	tightFreeBytes    = tightReserveBytes + tightSegmentBytes*3/4

	forever = time.Duration(math.MaxInt64)
)

// FreeBytes is read only by members that guard their volumes, which the scenario with tight volumes turns on.
func (*disk) FreeBytes() int64 { return tightFreeBytes }

// A situation is a kind of state from which a majority must serve.
type situation struct {
	name     string
	generate func(*simulation)
	limit    time.Duration
}

var situations = []situation{
	{"after faults", (*simulation).generateByFaults, serviceMax},
	{"one slow disk", (*simulation).generateWithSlowDisk, serviceMax},
	{"after faults", (*simulation).generateByFaults, serviceMax},
	{"tight volumes", (*simulation).generateOnTightVolumes, serviceMax},
	{"after slow links", (*simulation).generateBySlowLinks, afterSlowLinksMax},
	{"after concurrent changes", (*simulation).generateByStrictChanges, serviceMax},
}

// TestMajorityServesFromGeneratedStates stops a minority for good in a generated state, injects no further fault, and
// requires that every running member applies a new write in bounded time.
func TestMajorityServesFromGeneratedStates(t *testing.T) {
	r, failures, longest := newRunner(t), 0, map[string]time.Duration{}
	for seed := *firstSeed; seed < *firstSeed+*states && failures < *failuresMax; seed++ {
		kind := situations[seed%uint64(len(situations))]
		_, err := r.runWith(seed, func(s *simulation) (err error) {
			defer s.finish(&err)
			s.draw()
			s.base.PeerBytes, s.base.ApplyBytes = backlogBytes(seed), 4*backlogBytes(seed)
			s.addFounders(3)
			kind.generate(s)
			longest[kind.name] = max(longest[kind.name], s.requireServiceWithin(kind.limit))
			return nil
		})
		if err != nil {
			failures++
			t.Errorf("seed %d: %s: %v\nreplay with: -run MajorityServes -seed %d -states 1 -print-trace",
				seed, kind.name, err, seed)
		}
	}
	t.Logf("%+v", r.counts)
	for name, took := range longest {
		t.Logf("%s: served within %d election timeouts", name, took/election)
	}
}

// A slow voter sends the pre-votes of both other survivors after the same sync, so both become candidates at once.
func TestSlowVoterDoesNotSplitEveryVote(t *testing.T) {
	r := newRunner(t)
	for seed := *firstSeed; seed < *firstSeed+*states/10; seed++ {
		_, err := r.runWith(seed, func(s *simulation) (err error) {
			defer s.finish(&err)
			s.draw()
			s.base.PreVote, s.latency = true, heartbeat/100
			s.taskDelay = [tasks]time.Duration{shipped.TaskPersist: heartbeat / 10}
			s.addFounders(5)
			s.form()
			voters := slices.DeleteFunc(slices.Clone(s.members[:5]), func(m *member) bool { return m == s.leader().member })
			s.stopForGood([]*member{s.leader().member, voters[0]})
			voters[1].syncDelay = election * 5 / 2
			s.requireServiceWithin(0) // only the allowance for the slow disk
			return nil
		})
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// form starts a healthy cluster with up to two learners.
func (s *simulation) form() {
	s.hazards = hazards{}
	for _, m := range s.members {
		m.start()
	}
	s.requireService()
	for range pick(s.rng, 0, 0, 1, 2) {
		m := s.addMachine()
		add := members.Add(members.Member{ID: m.id, PeerURLs: peerURLs(m.name), IsLearner: true})
		for deadline := s.now + serviceMax; s.err == nil && !slices.Contains(s.history.membership().learners, m.id); {
			if s.now > deadline {
				s.fail("learner %s was not added", m.name)
			}
			s.leader().proposeChange(add)
			s.runFor(election)
		}
		m.start()
		s.requireService()
	}
}

// leader returns the process that won the latest election.
func (s *simulation) leader() *process { return s.leaders[s.newestTerm] }

// stateFaults leave the membership alone, so that it is clear which members are a minority.
var stateFaults = slices.DeleteFunc(slices.Clone(disruptions), func(d disruption) bool {
	return strings.Contains(d.name, "outvoted") || strings.Contains(d.name, "member")
})

// generateByFaults lets random faults produce differing terms, votes, logs, snapshots and purged segments.
func (s *simulation) generateByFaults() {
	drawn := s.hazards
	s.form()
	period := pick(s.rng, election, 3*election, 8*election)
	s.hazards, s.healAt = drawn, s.now+period
	s.repeat(2*election, func(p *process) {
		d := pick(s.rng, stateFaults...)
		s.trace(p.name, d.name)
		d.inject(p)
	})
	s.repeat(2*heartbeat, (*process).serveClient)
	s.runFor(period)
	s.hazards = hazards{}
	for _, m := range s.members {
		m.disk.fuse = 0
		m.start()
	}
	stopped := s.drawMinority()
	if len(stopped) > 0 && s.chance(0.7) {
		s.interruptElections(stopped[0])
	}
	s.stopForGood(stopped)
	s.restartSome()
}

// interruptElections plays the last campaigns of a member that is about to stop: in a partition, they reach some
// members and not others. Meanwhile a leader can append entries that no other member gets.
func (s *simulation) interruptElections(candidate *member) {
	candidate.offUntil = forever
	candidate.stop()
	period := 2 * heartbeat
	for _, from := range s.members {
		for _, to := range s.members {
			s.link(from, to).cutUntil = s.now + period
		}
	}
	for _, p := range s.running() {
		m := &raftpb.Message{From: new(candidate.id), To: new(p.id), Term: new(s.newestTerm + pick[uint64](s.rng, 1, 1, 2))}
		switch {
		case p == s.leader() && s.chance(0.8), s.chance(0.2):
			p.write(1)
			continue
		case s.chance(0.7): // it enters the term without a vote
			m.Type, m.Reject = raftpb.MsgPreVoteResp.Enum(), new(true)
		default: // it votes, unless its log is longer or it still hears a leader
			last := s.history[s.history.last()].entry
			m.Type, m.LogTerm, m.Index = raftpb.MsgVote.Enum(), last.Term, last.Index
		}
		p.do(func() error { return p.receive(wire.AppendMessage(nil, m)) })
	}
	s.runFor(period)
}

// generateWithSlowDisk gives one running member syncs that can outlast the election timeout. With syncs of four
// timeouts, about one state in a hundred exceeds the limit.
func (s *simulation) generateWithSlowDisk() {
	s.generateByFaults()
	slow := pick(s.rng, s.running()...)
	slow.syncDelay = pick(s.rng, election/2, election*5/4, election*3/2, election*5/2)
	s.trace(slow.name, "has slow syncs, in ms", uint64(slow.syncDelay.Milliseconds()))
}

// generateBySlowLinks delays every message until elections have failed for a while. The links recover at a random
// time, or just after a leader has stepped down with an entry that no other member has.
func (s *simulation) generateBySlowLinks() {
	s.form()
	s.linkDelay = pick(s.rng, election*7/10, election*6/5, election*6/5, 2*election)
	s.stopForGood(s.drawMinority())
	s.runFor(20*election + s.upTo(30*election))
	if s.chance(0.5) {
		deadline := s.now + serviceMax
		runUntil := func(done func() bool) {
			for s.err == nil && s.now < deadline && !done() {
				s.runFor(heartbeat)
			}
		}
		leads := func() bool { return s.leader().alive() && s.leader().stepped.Raft().Standing().Leading }
		runUntil(leads)
		if leads() {
			s.leader().write(1)
		}
		runUntil(func() bool { return !leads() })
	}
	s.linkDelay = 0
}

// generateOnTightVolumes leaves some followers behind, by less than the catch-up entries, and then stops others so that
// the majority needs them. A snapshot does not fit.
func (s *simulation) generateOnTightVolumes() {
	c := &s.base
	c.GuardVolumes, c.VolumeReserveBytes, c.SegmentBytes = true, tightReserveBytes, tightSegmentBytes
	c.SnapshotCount, c.CatchUpEntries, c.LogBytes, c.BufferBytes = 1000, 1000, 0, 0
	s.form()
	s.tight, s.valueBytesMax = true, 64<<10
	load := func() {
		for range 1 + s.rng.IntN(4) {
			s.leader().write(6)
			s.runFor(election)
		}
		for _, p := range s.running() {
			p.do(p.stepped.Purge)
		}
	}
	load()
	s.requireService()
	behind := slices.DeleteFunc(s.drawMinority(), func(m *member) bool { return m == s.leader().member })
	s.stopForGood(behind)
	load()
	s.valueBytesMax = 8
	stopped := slices.DeleteFunc(s.drawMinority(), func(m *member) bool { return slices.Contains(behind, m) })
	s.stopForGood(stopped)
	s.restartSome()
	for _, m := range behind {
		m.offUntil = 0
		m.start()
	}
}

// generateByStrictChanges stops some members for good, and then sends bursts of membership changes to the others. No
// added member ever starts. Only the strict check keeps the running members a majority.
func (s *simulation) generateByStrictChanges() {
	s.base.StrictReconfig, s.origins = true, []origin{strictSluice, strictSluice, olderRelease}
	s.form()
	s.runFor(election) // the members publish their names
	stopped := s.drawMinority()
	for _, id := range s.history.membership().learners {
		if s.chance(0.7) {
			stopped = append(stopped, s.member(id))
		}
	}
	s.stopForGood(stopped[s.rng.IntN(len(stopped)+1):])
	s.runFor(heartbeat) // their last messages arrive
	// Two voters stay, because a sole voter may add one that does not run.
	kept := slices.DeleteFunc(slices.Clone(s.founders), func(id uint64) bool { return s.member(id).proc == nil })[:2]
	for range 3 {
		current := s.history.membership()
		for range 2 + s.rng.IntN(4) {
			id := pick(s.rng, current.all()...)
			change := members.Remove(id)
			if slices.Contains(current.learners, id) {
				change = members.Promote(id)
			} else if slices.Contains(kept, id) || s.chance(0.3) {
				m := s.addMachine()
				m.offUntil = forever
				change = members.Add(members.Member{ID: m.id, PeerURLs: peerURLs(m.name)})
			}
			pick(s.rng, s.running()...).proposeChange(change)
		}
		s.runFor(s.upTo(3 * election))
	}
	s.runFor(changeWaitMax + 8*election) // the last change is decided, and removed members are switched off
}

// drawMinority returns fewer than half of the voters, with a bias towards the largest minority.
func (s *simulation) drawMinority() (minority []*member) {
	voters := slices.Clone(s.founders)
	s.rng.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	largest := (len(voters) - 1) / 2
	for _, id := range voters[:pick(s.rng, largest, largest, largest, s.rng.IntN(largest+1))] {
		minority = append(minority, s.member(id))
	}
	return minority
}

func (s *simulation) stopForGood(list []*member) {
	for _, m := range list {
		s.trace(m.name, "stays down")
		m.offUntil = forever
		m.crash()
	}
}

// restartSome restarts none, some or all of the running members, so that only their durable state counts.
func (s *simulation) restartSome() {
	s.hazards.powerLoss = 0.5
	probability := pick(s.rng, 0, 0.5, 1)
	for _, p := range s.running() {
		if s.chance(probability) {
			p.crash()
			p.start()
		}
	}
	s.hazards = hazards{}
	if p := pick(s.rng, s.running()...); s.chance(0.3) {
		p.stalled = [tasks]time.Duration{shipped.TaskPersist: s.now + s.upTo(election)} // a long first sync
	}
}

func (s *simulation) requireService() { s.requireServiceWithin(serviceMax) }

// requireServiceWithin writes through every running member until all have applied one of these writes. It returns how
// long that took.
func (s *simulation) requireServiceWithin(limit time.Duration) time.Duration {
	began := s.now
	for _, m := range s.members {
		limit += slowSyncsMax * m.syncDelay
	}
	var writes []*request
	for s.err == nil {
		first := uint64(math.MaxUint64)
		for _, r := range writes {
			if r.index != 0 {
				first = min(first, r.index)
			}
		}
		var waiting []string
		for _, p := range s.running() {
			if p.applied < first {
				waiting = append(waiting, p.name)
				writes = append(writes, p.write(1))
			}
		}
		if len(waiting) == 0 {
			break
		}
		if s.now-began > limit {
			s.fail("no write was applied on %v within %d election timeouts", waiting, limit/election)
		}
		s.runFor(election)
	}
	return s.now - began
}
