package bootstrap

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
	"sluice/stages/replicate/peer/ask"
	"sluice/stages/wire"
)

// runningCluster responds like the peers of a running cluster with these members.
type runningCluster []ask.Member

func (c runningCluster) Cluster(context.Context, []string) (uint64, []ask.Member, error) {
	return 0xabc, slices.Clone(c), nil
}

func (runningCluster) Version(context.Context, []string) (server, cluster string, err error) {
	return "3.7.3", "3.7.0", nil
}

func (runningCluster) DowngradeEnabled(context.Context, []string) (bool, error) { return false, nil }

// joinAsLearner returns a member that has received no entry yet, and its empty membership.
func joinAsLearner(t *testing.T) (*Storage, *members.Table) {
	dir := t.TempDir()
	s, err := Open(t.Context(), Config{
		Name: "m1", InitialCluster: "m1=unix://a,m2=unix://b,m3=unix://c", Logger: zap.NewNop(),
		Version: members.Version{Major: 3, Minor: 7}, RequestTimeout: time.Minute, LearnersMax: 1,
		DataDir: dir, MemberDir: dir, SnapDir: dir, Backend: backend.Config{Path: filepath.Join(dir, "db")},
		WAL: wal.Config{Dir: filepath.Join(dir, "wal"), SegmentBytes: 1 << 16},
		Peers: runningCluster{
			{ID: 10, PeerURLs: []string{"unix://a"}, IsLearner: true},
			{ID: 20, PeerURLs: []string{"unix://b"}},
			{ID: 30, PeerURLs: []string{"unix://c"}},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Abandon)
	db, err := summarize(s.Backend)
	if err != nil {
		t.Fatal(err)
	}
	return s, db.members
}

// A surviving learner is promoted.
func TestForceLearner(t *testing.T) {
	s, table := joinAsLearner(t)
	s.Entries = identity{members: s.InitialMembers}.entries()
	s.HardState = wal.HardState{Term: 5, Commit: s.LastIndex()}
	if err := s.ForceNewCluster(table); err != nil {
		t.Fatal(err)
	}
	list, err := foldMembers(table, s.Entries, 0, 1)
	if err != nil || len(list) != 1 || list[0].ID != 10 || list[0].IsLearner {
		t.Errorf("members %+v, %v", list, err)
	}
}

func TestRefusedMembershipChangeCostsASoleVoterNoEntry(t *testing.T) {
	urls := []string{"unix://a"}
	for name, change := range map[string]*raftpb.ConfChange{
		"removal of the last voter": members.Remove(10),
		"voter with a URL in use":   members.Add(members.Member{ID: 20, PeerURLs: urls}),
		"promotion of a stranger":   members.Promote(20),
	} {
		s, table := joinAsLearner(t)
		s.Entries = append(identity{members: []members.Member{{ID: s.MemberID, PeerURLs: urls}}}.entries(),
			wire.NewEntry(raftpb.EntryConfChange, 2, 2, encodeConfChange(change)),
			wire.NewEntry(raftpb.EntryNormal, 2, 3, nil))
		s.HardState = wal.HardState{Term: 2, Commit: 2}
		if err := s.ForceNewCluster(table); err != nil {
			t.Fatal(err)
		}
		if s.LastIndex() != 3 || s.Entries[2].GetType() != raftpb.EntryNormal {
			t.Errorf("%s: the log has become %v", name, s.Entries)
		}
	}
}

func TestForcedStartAccountsForTheLearnerLimit(t *testing.T) {
	learner := func(id uint64, url string) *raftpb.ConfChange {
		return members.Add(members.Member{ID: id, PeerURLs: []string{url}, IsLearner: true})
	}
	for name, changes := range map[string][]*raftpb.ConfChange{
		"voter at the URL of a refused learner": {
			learner(20, "unix://b"), learner(30, "unix://c"), members.Remove(20),
			learner(40, "unix://c"), members.Promote(40),
		},
		"voter that joined under a higher limit": {learner(20, "unix://b"), learner(30, "unix://c"), members.Promote(30)},
	} {
		s, table := joinAsLearner(t)
		s.Entries = identity{members: []members.Member{{ID: s.MemberID, PeerURLs: []string{"unix://a"}}}}.entries()
		for _, cc := range changes {
			s.Entries = append(s.Entries, wire.NewEntry(raftpb.EntryConfChange, 2, s.LastIndex()+1, encodeConfChange(cc)))
		}
		s.HardState = wal.HardState{Term: 2, Commit: s.LastIndex()}
		if err := s.ForceNewCluster(table); err != nil {
			t.Fatal(err)
		}
		list, err := foldMembers(table, s.Entries, 0, 1)
		if err != nil || len(list) != 1 || !s.BumpPending() {
			t.Errorf("%s: members %+v, revision bump %t, error %v", name, list, s.BumpPending(), err)
		}
	}
}

// It would serve an empty store at revision 1 under the old cluster's ID.
func TestMemberWithoutACommittedEntryIsNotForced(t *testing.T) {
	for _, received := range []int{0, 2} {
		s, table := joinAsLearner(t)
		s.Entries = identity{members: s.InitialMembers}.entries()[:received]
		err := s.ForceNewCluster(table)
		if err == nil || !strings.Contains(err.Error(), "no committed entry") || len(s.Entries) != received {
			t.Errorf("%d entries have become %d, error %v", received, len(s.Entries), err)
		}
	}
}
