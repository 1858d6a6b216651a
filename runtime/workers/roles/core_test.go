package roles

import (
	"slices"
	"testing"
	"time"

	"sluice/runtime/workers/announce"
)

const (
	election = time.Second
	limit    = 15 * election
)

// scene is a cluster under load, as its leader, member 1, observes it once per election timeout.
type scene struct {
	core core
	o    observation
}

// newScene starts with the given number of voters, followed by one learner per role. IDs count from 1.
func newScene(policy Policy, voters int, learners ...announce.Role) *scene {
	s := &scene{core: core{id: 1, election: election, policy: policy}, o: observation{term: 2, committed: 10, last: 10}}
	for i, role := range append(slices.Repeat([]announce.Role{announce.Voter}, voters), learners...) {
		s.o.members = append(s.o.members, observed{started: true, Peer: Peer{
			ID: uint64(i + 1), Learner: i >= voters, Connected: true,
			Status: &announce.Status{Role: role, Silence: map[uint64]time.Duration{}},
		}})
	}
	return s
}

func (s *scene) member(id uint64) *observed {
	return &s.o.members[slices.IndexFunc(s.o.members, func(m observed) bool { return m.ID == id })]
}

// kill makes id silent. The other members announce a long silence at once, so the leader's own timer decides.
func (s *scene) kill(id uint64) {
	s.member(id).Connected, s.member(id).Status = false, nil
	for _, m := range s.o.members {
		if m.Status != nil {
			m.Status.Silence[id] = time.Hour
		}
	}
}

// run reviews up to rounds times and applies the first change. It returns the last decision and its round.
func (s *scene) run(rounds int) (d decision, round int) {
	for round < rounds && d.action == "" {
		round++
		s.o.now, s.o.committed, s.o.last = s.o.now+election, s.o.committed+100, s.o.last+100
		s.o.members = slices.Clone(s.o.members)
		for i := range s.o.members {
			if m := &s.o.members[i]; m.Status != nil {
				m.match, m.Status.Applied = m.match+100, m.Status.Applied+100
			}
		}
		d = s.core.step(s.o)
	}
	s.o.members = slices.Clone(s.o.members)
	if d.action == removeDead {
		s.o.members = slices.DeleteFunc(s.o.members, func(m observed) bool { return m.ID == d.member })
	} else if d.action != "" {
		s.member(d.member).Learner = false
	}
	return d, round
}

func (s *scene) expect(t *testing.T, want action, member uint64, round int) {
	t.Helper()
	if d, got := s.run(100); d.action != want || d.member != member || got != round {
		t.Fatalf("got %+v in round %d, want %s of %d in round %d", d, got, want, member, round)
	}
}

func TestDeadVotersAreRemovedOnePerLimitAndReplaced(t *testing.T) {
	s := newScene(Policy{ReplaceDeadAfter: limit}, 5, announce.Replica, announce.Standby, announce.Standby)
	s.kill(4)
	s.kill(5)
	s.expect(t, removeDead, 4, 16)
	s.expect(t, promoteStandby, 7, 1)
	s.expect(t, removeDead, 5, 15)
	s.expect(t, promoteStandby, 8, 1)
}

func TestTimersRestartInEachTerm(t *testing.T) {
	s := newScene(Policy{ReplaceDeadAfter: limit}, 3, announce.Standby)
	s.kill(3)
	s.run(15)
	s.o.term++
	s.expect(t, removeDead, 3, 16)
	s.o.term++
	s.expect(t, promoteStandby, 4, 12)
}

func TestLearnerThatIsLowOnSpaceWaitsForItsPromotion(t *testing.T) {
	for _, policy := range []Policy{{LearnerFirst: true}, {LagMax: 100}} {
		s := newScene(policy, 1, announce.Voter)
		s.member(2).Status.Space = &announce.Space{Low: true}
		s.expect(t, "", 2, 100)
		s.member(2).Status.Space.Low = false
		s.expect(t, promoteLearner, 2, 1)
	}
}

func TestLeaderPauseIsNotSilence(t *testing.T) {
	s := newScene(Policy{ReplaceDeadAfter: limit}, 3, announce.Standby)
	s.kill(3)
	s.run(1)
	s.o.now += time.Hour
	s.expect(t, removeDead, 3, 15)
}

func TestDeadVoterStaysUnlessEveryConditionHolds(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"replacement is off":            func(s *scene) { s.core.policy.ReplaceDeadAfter = 0 },
		"the leader is fenced":          func(s *scene) { s.member(1).Status.Fenced = true },
		"a witness is fenced":           func(s *scene) { s.member(2).Status.Fenced = true },
		"a witness announces nothing":   func(s *scene) { s.member(2).Status = nil },
		"a witness has heard it lately": func(s *scene) { s.member(2).Status.Silence[3] = limit - 1 },
		"it is connected":               func(s *scene) { s.member(3).Connected = true },
		"it reports its repair":         func(s *scene) { s.member(3).Status = &announce.Status{Repairing: true} },
		"the standby is dead":           func(s *scene) { s.kill(4) },
		"the standby is fenced":         func(s *scene) { s.member(4).Status.Fenced = true },
		"the standby is under repair":   func(s *scene) { s.member(4).Status.Repairing = true },
		"the standby lags in applying":  func(s *scene) { s.o.committed, s.member(4).match = 200, 200 },
		"the standby's log lags":        func(s *scene) { s.o.committed, s.member(4).Status.Applied = 200, 200 },
		"the learner is a replica":      func(s *scene) { s.member(4).Status.Role = announce.Replica },
		"the learner's role is unknown": func(s *scene) { s.member(4).Status = nil },
	} {
		s := newScene(Policy{ReplaceDeadAfter: limit}, 3, announce.Standby)
		s.kill(3)
		change(s)
		if d, _ := s.run(100); d.action != "" {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestVoterThatAnyVoterHearsStays(t *testing.T) {
	s := newScene(Policy{ReplaceDeadAfter: limit}, 5, announce.Standby)
	s.kill(5)
	delete(s.member(4).Status.Silence, 5)
	if d, _ := s.run(100); d.action != "" {
		t.Fatal(d)
	}
	s.kill(5)
	s.expect(t, removeDead, 5, 16)
}

func TestRepairOfAnotherVoterDoesNotDelayARemoval(t *testing.T) {
	s := newScene(Policy{ReplaceDeadAfter: limit}, 5, announce.Standby)
	s.kill(5)
	s.member(4).Connected, s.member(4).Status = false, &announce.Status{Repairing: true}
	s.expect(t, removeDead, 5, 16)
}

func TestFencedLeaderOfALiveMajorityChangesNothing(t *testing.T) {
	s := newScene(Policy{LagMax: 100, ReplaceDeadAfter: limit}, 4, announce.Voter, announce.Standby)
	s.member(1).Status.Fenced = true
	if d, _ := s.run(100); d.action != "" {
		t.Fatal(d)
	}
}

func TestLearnerFirstPromotesAfterTenStableElectionTimeouts(t *testing.T) {
	s := newScene(Policy{LearnerFirst: true}, 1, announce.Standby, announce.Replica, "future", announce.Voter)
	s.run(10)
	s.member(5).Status.Fenced = true
	s.run(1)
	s.member(5).Status.Fenced = false
	s.expect(t, promoteLearner, 5, 11)
	if d, _ := s.run(100); d.action != "" {
		t.Fatal(d)
	}
}

func TestLearnerFirstKeepsTheQuorumWhileAVoterIsDown(t *testing.T) {
	s := newScene(Policy{LearnerFirst: true, ReplaceDeadAfter: limit}, 3, announce.Standby, announce.Voter)
	s.kill(3)
	s.expect(t, removeDead, 3, 16)
	s.expect(t, promoteLearner, 5, 1) // the standby stays in reserve
}

func TestLostResponseDoesNotMakeAFencedVoterLive(t *testing.T) {
	s := newScene(Policy{LearnerFirst: true}, 3, announce.Voter)
	s.member(3).Status.Fenced = true
	s.run(20)
	s.member(3).Status = nil
	s.expect(t, promoteLearner, 4, 4) // by then it counts as etcd
}

func TestPromoteLagRespectsRolesAndItsBound(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*scene)
		promoted bool
	}{
		"at the bound":     {func(*scene) {}, true},
		"among etcd peers": {func(s *scene) { s.member(2).Status, s.member(3).Status = nil, nil }, true},
		"beyond the bound": {func(s *scene) { s.o.last++ }, false},
		"not started":      {func(s *scene) { s.member(4).started = false }, false},
		"fenced":           {func(s *scene) { s.member(4).Status.Fenced = true }, false},
		"standby":          {func(s *scene) { s.member(4).Status.Role = announce.Standby }, false},
		"replica":          {func(s *scene) { s.member(4).Status.Role = announce.Replica }, false},
		"unknown role":     {func(s *scene) { s.member(4).Status, s.member(4).match = nil, 1<<20 }, false},
	} {
		s := newScene(Policy{LagMax: 10}, 3, announce.Voter)
		c.change(s)
		if d, _ := s.run(20); (d.action == promoteLearner) != c.promoted {
			t.Errorf("%s: %+v", name, d)
		}
	}
}

func TestOnlyLiveVotersAddToTheFailuresTolerated(t *testing.T) {
	status := &announce.Status{Role: announce.Standby}
	peers := []Peer{
		{Connected: true, Status: status},
		{Connected: true},
		{Connected: true, Status: &announce.Status{Fenced: true}},
		{Status: status},
		{Connected: true, Status: status},
		{Connected: true, Status: status, Learner: true},
		{Connected: true, Learner: true},
	}
	if got, want := Assess(peers), (Health{Voters: 5, Live: 3, Unknown: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := Assess(peers[1:]).FailuresTolerated; got != -1 {
		t.Errorf("two of four voters tolerate %d failures", got)
	}
	got := []string{peers[4].Role(), peers[5].Role(), peers[6].Role()}
	if !slices.Equal(got, []string{"voter", "standby", "learner"}) {
		t.Errorf("roles: %q", got)
	}
}
