package monitor

import (
	"testing"
	"time"

	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate"
)

// follower is the state that a Service reads.
type follower struct {
	leader, committed, last uint64
	dialled                 time.Time
	silent                  bool
}

func (f *follower) Standing() replicate.Standing { return replicate.Standing{Leader: f.leader} }
func (f *follower) Committed() uint64            { return f.committed }
func (f *follower) Log() (first, last uint64)    { return 1, f.last }
func (f *follower) Members() *members.Table      { return &members.Table{} }
func (f *follower) ActiveSince(uint64) time.Time { return f.dialled }

func (f *follower) Heard() bool { return !f.silent }

func TestServiceFailsOnlyForLastingFaults(t *testing.T) {
	f, up := &follower{}, time.Now()
	env := worker.Env{ID: 1, Heartbeat: 100 * time.Millisecond, Election: time.Second, RequestTimeout: 7 * time.Second}
	s := NewService(env, f, f)
	for _, step := range []struct {
		name                string
		state               follower
		checks              int
		cutOff, uncommitted bool
	}{
		{"no leader yet", follower{last: 5}, 100, false, false},
		{"a leader that it has never dialled", follower{leader: 2}, 0, true, false},
		{"idle", follower{2, 5, 5, up, false}, 100, false, false},
		{"the leader may have died", follower{leader: 2}, 29, false, false},
		{"it still leads", follower{leader: 2}, 1, true, false},
		{"a slow commit", follower{2, 5, 9, up, false}, 71, false, false},
		{"another slow commit", follower{2, 6, 9, up, false}, 71, false, false},
		{"writes time out", follower{2, 6, 9, up, false}, 1, false, true},
		{"a commit", follower{2, 7, 9, up, false}, 1, false, false},
		{"only the leader can dial", follower{leader: 2, committed: 7, last: 7}, 100, true, false},
		{"the leader has fallen silent", follower{leader: 2, committed: 7, last: 7, silent: true}, 70, true, false},
		{"nobody replaces it", follower{leader: 2, committed: 7, last: 7, silent: true}, 1, true, true},
		{"it is back", follower{2, 7, 7, up, false}, 1, false, false},
	} {
		*f = step.state
		for range step.checks {
			s.check()
		}
		if (s.CutOff() != nil) != step.cutOff || (s.Uncommitted() != nil) != step.uncommitted {
			t.Errorf("%s: got %v and %v", step.name, s.CutOff(), s.Uncommitted())
		}
	}
}

func TestShortElectionTimeoutLeavesTimeToDialTheLeaderAgain(t *testing.T) {
	for election, grace := range map[time.Duration]time.Duration{
		100 * time.Millisecond: 3 * time.Second, 270 * time.Millisecond: 3 * time.Second, 2 * time.Second: 6 * time.Second,
	} {
		f := &follower{leader: 2, dialled: time.Now()}
		env := worker.Env{ID: 1, Heartbeat: 10 * time.Millisecond, Election: election}
		s := NewService(env, f, f)
		s.check()
		f.dialled = time.Time{}
		var undialled time.Duration
		for ; s.CutOff() == nil && undialled < time.Minute; undialled += env.Heartbeat {
			s.check()
		}
		if undialled != grace {
			t.Errorf("with an election timeout of %v, it is cut off after %v, want %v", election, undialled, grace)
		}
	}
}

func TestMemberThatPassedAProbeHasItsGraceBeforeTheFirstCheck(t *testing.T) {
	f := &follower{leader: 2, dialled: time.Now()}
	s := NewService(worker.Env{ID: 1, Heartbeat: 100 * time.Millisecond, Election: time.Second}, f, f)
	before := s.CutOff()
	f.dialled = time.Time{}
	if after := s.CutOff(); before != nil || after != nil {
		t.Errorf("before its leader died: %v; just after that: %v", before, after)
	}
}
