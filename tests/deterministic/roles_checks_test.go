package deterministic

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/replicate"
)

// automaticChange is a leader's decision, with the true state of the cluster when the leader polled it.
type automaticChange struct {
	leader     *process
	term       uint64
	membership *membership
	live       []uint64       // reachable and unfenced
	witnesses  map[uint64]int // by member: the announcing live voters that had not reached it within the limit

	change   *raftpb.ConfChange
	guard    replicate.Guard
	proposed <-chan bool
}

func (s *rolesSimulation) facts(p *process) *automaticChange {
	c := &automaticChange{
		leader: p, term: p.stepped.Raft().LeaderTerm(), membership: s.history[p.applied].membership,
		witnesses: map[uint64]int{},
	}
	for _, id := range c.membership.all() {
		m := s.member(id)
		if !s.reaches(p, m) || s.fenced(m) {
			continue
		}
		c.live = append(c.live, id)
		for _, other := range c.membership.voters {
			if slices.Contains(c.membership.voters, id) && s.machines[m].role != "" &&
				s.now-s.pollers[m.proc].reached[other] >= s.limit {
				c.witnesses[other]++
			}
		}
	}
	return c
}

func (c *automaticChange) removes() bool { return c.change.GetType() == raftpb.ConfChangeRemoveNode }

func quorumOf(voters []uint64) int { return len(voters)/2 + 1 }

// checkProposed checks a change at the moment when raft appends it. It reports whether replicate is done with it.
func (s *rolesSimulation) checkProposed(c *automaticChange) (done bool) {
	select {
	case proposed := <-c.proposed:
		if !proposed {
			s.tally.dropped++
			return true
		}
	default:
		return !c.leader.alive()
	}
	m, before, after := s.member(c.change.GetNodeId()), c.membership.voters, c.membership.after(c.change).voters
	role := s.machines[m].role
	replaces := c.removes() || role == "standby"
	live := slices.DeleteFunc(slices.Clone(after), func(id uint64) bool {
		return !slices.Contains(c.live, id) || replaces && id == m.id // a replacement must survive its standby
	})
	last, heard := s.pollers[c.leader].received[m.id]
	switch {
	case !slices.Contains(c.live, c.leader.id):
		s.fail("%s changed the membership while fenced", c.leader.name)
	case c.removes() && heard && s.now-last < s.limit*9/10: // clocks drift by a tenth
		s.fail("%s removed %s, which it heard %v ago", c.leader.name, m.name, s.now-last)
	case c.removes() && c.witnesses[m.id] < quorumOf(before):
		s.fail("%s removed %s with only %d witnesses of its silence", c.leader.name, m.name, c.witnesses[m.id])
	case !c.removes() && (role == "replica" || role == "" || !slices.Contains(c.live, m.id)):
		s.fail("%s promoted %s, which has the role %q or is not live", c.leader.name, m.name, role)
	case replaces && quorumOf(after) > quorumOf(before):
		s.fail("%s raised the quorum in a replacement", c.leader.name)
	case len(live) < quorumOf(after):
		s.fail("%s left %d of %d voters live", c.leader.name, len(live), len(after))
	}
	return true
}

// checkCommitted checks a change that has become the entry at index.
func (s *rolesSimulation) checkCommitted(c *automaticChange, index uint64) {
	if s.history[index].entry.GetTerm() != c.term {
		s.fail("entry %d was decided in another term", index)
	}
	if s.history[index-1].membership != c.membership {
		s.fail("entry %d was decided for another membership", index)
	}
	switch {
	case c.removes():
		if s.now-s.lastRemoval < s.limit {
			s.fail("two removals within %v", s.now-s.lastRemoval)
		}
		s.lastRemoval = s.now
		s.tally.removals++
	case s.machines[s.member(c.change.GetNodeId())].role == "standby":
		s.tally.standbys++
	default:
		s.tally.learners++
	}
}

// awaitReplacements ends all faults but the deaths, and requires that the leader then makes every possible replacement.
func (s *rolesSimulation) awaitReplacements() {
	s.hazards = hazards{}
	var since time.Duration
	var state [2]int
	for idle := 0; s.err == nil && idle < 5; idle++ { // an election or a restart may be under way
		possible := s.replacementPossible()
		if now := [2]int{s.counts.elections, s.counts.changes}; now != state || !possible {
			state, since = now, s.now
		}
		if possible {
			idle = 0
		}
		if s.now-since > 30*election+2*s.limit {
			s.fail("no progress with a replacement")
		}
		s.runFor(election)
	}
}

func (s *rolesSimulation) replacementPossible() bool {
	var leader, dead, standby bool
	current, live := s.history.membership(), 0
	for _, id := range current.all() {
		m, voter := s.member(id), slices.Contains(current.voters, id)
		switch role := s.machines[m].role; {
		case m.proc == nil:
			dead = dead || voter
		case voter && role != "":
			leader = leader || m.proc.stepped.Raft().Standing().Leading
			live++
		case !voter:
			standby = standby || role == "standby"
		}
	}
	return leader && standby && live >= quorumOf(current.voters) && (dead || len(current.voters)%2 == 0)
}

func roleMutants() []mutant {
	const core, guard = "runtime/workers/roles/core.go", "stages/replicate/guard.go"
	return []mutant{{
		name: "a deposed leader forwards its change",
		file: guard, old: "!c.leads() || c.node.BasicStatus().GetTerm() != g.Term", new: "false",
		want: "another term",
	}, {
		name: "a change follows another one",
		file: guard, old: "c.confAfter > g.Index", new: "false",
		want: "another membership",
	}, {
		name: "a late message does not stop a removal",
		file: guard, old: "c.ticks-c.heardAt[g.member] < g.SilentTicks", new: "false",
		want: "which it heard",
	}, {
		name: "the standby is promoted first",
		file: core, old: "health.Voters%2 == 0 &&", new: "health.Live < health.Voters &&",
		want: "raised the quorum",
	}, {
		name: "removals are not paced",
		file: core, old: "c.clock-c.removedAt < limit", new: "false",
		want: "two removals",
	}, {
		name: "the leader is the only witness",
		file: core, old: "witnesses(o, m.ID, limit) < quorum(health.Voters)", new: "false",
		want: "witnesses",
	}}
}

func TestSearchFindsPlantedBugsInRoles(t *testing.T) {
	for _, m := range roleMutants() {
		t.Run(m.name, func(t *testing.T) {
			m.expectFound(t, "TestAutomaticMembershipChangesAreSafe", fmt.Sprint("-role-seeds=", max(*roleSeeds, 500)))
		})
	}
}
