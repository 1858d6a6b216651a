package member

import (
	"errors"
	"path/filepath"
	"testing"

	"sluice/stages/apply/members"
	"sluice/stages/propose"
)

// The leader judges by what it knows of the learner's log; a voter is left to the membership's rules.
func TestLearnerReady(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	m := run(t, cfg)
	defer stop(t, m)
	learner := members.Member{ID: 99, PeerURLs: []string{"http://127.0.0.1:9"}, IsLearner: true}
	if r, err := m.ProposeConfChange(t.Context(), members.Add(learner), nil); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	for id, want := range map[uint64]error{99: members.ErrLearnerNotReady, 98: members.ErrIDNotFound, m.MemberID(): nil} {
		if err := m.LearnerReady(t.Context(), id); !errors.Is(err, want) {
			t.Errorf("member %x: %v, want %v", id, err, want)
		}
	}
	if _, err := m.AskPromote(t.Context(), 99, ""); !errors.Is(err, propose.ErrNoLeader) {
		t.Errorf("asking itself: %v", err)
	}
}
