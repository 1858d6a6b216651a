package deterministic

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	shipped "sluice/runtime/member"
	"sluice/stages/apply/members"
)

// This file has the checks and the scenario for calls through a follower that take one round trip.

// moveApart makes the links much slower than the disks, so that a leader announces, and keeps the clients busy.
func (s *simulation) moveApart() {
	s.linkDelay, s.taskDelay[shipped.TaskPersist] = heartbeat/2, heartbeat/10
	s.repeat(heartbeat, (*process).serveClient)
}

// hideExtensions removes from a message to or from an older program what that program neither sends nor reads.
func (p *process) hideExtensions(m *raftpb.Message) {
	if p.program == honoursTerms {
		return
	}
	switch m.GetType() {
	case raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp:
		m.Index, m.RejectHint = nil, nil
	case raftpb.MsgReadIndex:
		if m.GetFrom() == p.id {
			m.Index = nil
		}
	}
}

// isFollowerOf reports whether another process has led the term.
func (p *process) isFollowerOf(term uint64) bool {
	leader := p.sim.leaders[term]
	return leader != nil && leader != p
}

// checkFollowerCommit checks the entries up to at, which this follower is the first to commit.
func (p *process) checkFollowerCommit(at position) {
	s := p.sim
	s.counts.followerCommits++
	if !s.onQuorum(s.history.membership(), at) {
		s.fail("%s committed entry %d before it was durable on a quorum", p.name, at.index)
	}
	for index := s.onQuorumUpTo + 1; index <= at.index; index++ {
		r := decode(s.sightings[position{at.term, index}].entry).request
		if r.Put == nil && r.DeleteRange == nil && r.Txn == nil {
			s.fail("%s committed entry %d before its leader, although it writes no key", p.name, index)
		}
	}
}

// checkReadIndexes requires that the read indexes which have left replicate in its last step are committed.
func (p *process) checkReadIndexes() {
	if p.readIndex > p.sim.onQuorumUpTo && !*outcomesOnly {
		p.sim.fail("%s passed on the read index %d, which is not committed", p.name, p.readIndex)
	}
}

// checkReadIndex requires that a response covers what was announced when its request arrived. It records the index for
// an older program, which cannot hold it.
func (p *process) checkReadIndex(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeat && m.GetIndex() != 0 {
		p.announced = position{m.GetTerm(), m.GetIndex()}
	}
	if m.GetType() != raftpb.MsgReadIndexResp || len(m.GetEntries()) != 1 || len(readContext(m)) != 8 {
		return
	}
	if due := p.dueIndexes[readContext(m)]; due.term == m.GetTerm() && m.GetIndex() < due.index && !*outcomesOnly {
		p.sim.fail("%s allowed a stale read at entry %d, after announcing entry %d", p.name, m.GetIndex(), due.index)
	}
	if m.GetCommit() != 0 {
		p.sim.counts.earlyIndexes++
	}
	if p.sim.olderReads[readContext(m)] {
		p.readIndex = max(p.readIndex, m.GetIndex())
	}
}

// splitUnnoticed cuts this leader and one other member off from the rest, who elect a successor at once. Both sides
// get calls until the old leader's quorum check fails.
func (p *process) splitUnnoticed() {
	s := p.sim
	others := slices.DeleteFunc(s.running(), func(other *process) bool { return other == p })
	companion := pick(s.rng, others...)
	rest := slices.DeleteFunc(others, func(other *process) bool { return other == companion })
	for _, a := range rest {
		for _, b := range []*process{p, companion} {
			s.link(a.member, b.member).cutUntil, s.link(b.member, a.member).cutUntil = s.now+3*election, s.now+3*election
		}
		a.do(func() error { return a.stepped.Raft().Forget(s.ctx) })
	}
	successor, term := pick(s.rng, rest...), p.stepped.Raft().Standing().Term
	successor.do(func() error { return successor.stepped.Raft().Campaign(s.ctx, term) })
	for range 10 {
		s.after(s.upTo(2*election), func() { successor.write(1) })
		s.after(s.upTo(2*election), func() { companion.read() })
	}
}

// readInMinorities repeats splitUnnoticed among five voters, or among three and a learner. The main scenario seldom
// elects a successor before the old leader has stepped down.
func (s *simulation) readInMinorities() (err error) {
	defer s.finish(&err)
	s.draw()
	s.addFounders(pick(s.rng, 3, membersMax))
	s.hazards, s.healAt, s.base.StrictReconfig = hazards{}, 24*election, false
	for _, m := range s.members {
		m.start()
	}
	s.runFor(6 * election)
	if leader := s.newestLeader(); leader != nil && len(s.founders) == 3 {
		m := s.addMachine()
		leader.proposeChange(members.Add(members.Member{ID: m.id, PeerURLs: peerURLs(m.name), IsLearner: true}))
	}
	for s.runFor(6 * election); s.err == nil && s.now < s.healAt-3*election; s.runFor(4 * election) {
		if leader := s.newestLeader(); leader != nil {
			leader.splitUnnoticed()
		}
	}
	s.runFor(max(s.healAt-s.now, 0))
	s.heal()
	return nil
}

func TestAMinorityServesNoStaleRead(t *testing.T) {
	r := newRunner(t)
	for seed := *firstSeed; seed < *firstSeed+max(*seeds/10, 3); seed++ {
		if _, err := r.runWith(seed, (*simulation).readInMinorities); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
	if r.counts.reads == 0 {
		t.Error("no read was served")
	}
}

// roundTripMutants leave out the rule for a lease's keys, which is above the stages. tests/simulation has that one.
func roundTripMutants() []mutant {
	const announce, reads = "stages/replicate/core_announce.go", "stages/replicate/core_reads.go"
	const minority, unsynced = "TestAMinorityServesNoStaleRead", "before it was durable on a quorum"
	return []mutant{{
		name: "a round of heartbeats does not cover announced entries",
		file: reads, old: "max(index, binary.BigEndian.Uint64(context[end:]))", new: "index", want: "stale read",
	}, {
		name: "an immediate response does not cover announced entries",
		file: reads, old: "new(max(commit, c.announced))", new: "new(commit)", want: "stale read",
	}, {
		name: "an index of uncommitted entries reaches propose",
		file: reads, old: "current && m.GetIndex() <= c.commit", new: "current", want: "is not committed",
	}, {
		name: "all normal entries are announced",
		file: announce, old: " && wire.WritesKeys(e.GetData())", new: " || wire.WritesKeys(nil)", want: "writes no key",
	}, {
		name: "entries are announced after an unapplied membership change",
		file: announce, old: "c.confAfter > l.applied", new: "false", want: "sent MsgHeartbeat|" + unsynced,
	}, {
		name: "a follower commits entries without its own sync",
		file: announce, old: "min(a.index, c.log.synced.index)", new: "min(a.index, c.log.last())", want: unsynced,
	}, {
		name: "entries are announced among five voters",
		file: announce, old: "pairVotersMax = 3", new: "pairVotersMax = 5", want: unsynced,
	}, {
		name: "reads skip the heartbeats among five voters",
		file: announce, old: "len(voters) <= pairVotersMax && ", new: "", scenario: minority, want: "stale read",
	}, {
		name: "a learner's reads skip the heartbeats",
		file: reads, old: " && !p.IsLearner", new: "", scenario: minority, want: "stale read",
	}}
}

func TestSearchFindsRemovedSafeguardsOfOneRoundTrip(t *testing.T) {
	for _, m := range roundTripMutants() {
		t.Run(m.name, func(t *testing.T) {
			m.expectFound(t, cmp.Or(m.scenario, "TestClusterStaysSafeAndRecovers"), fmt.Sprint("-seeds=", max(*seeds, 2000)))
		})
	}
}
