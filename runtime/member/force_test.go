package member

import (
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/members"
	"sluice/stages/wire"
)

// listed are the members and the removed ones, by id.
func listed(m *Member) (list, learners, removed []uint64) {
	view := m.View()
	defer view.Release()
	for _, x := range view.Members.List() {
		list = append(list, x.ID)
		if x.IsLearner {
			learners = append(learners, x.ID)
		}
	}
	return list, learners, view.Members.RemovedIDs()
}

// A member of three that lost the two others, and whose learner never came, is alone after a forced start, and
// stays alone at the next ones (bug case BC-59).
func TestForceNewCluster(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	cfg := testConfig(t, dir, Mailboxes{})
	cfg.InitialCluster = threeMembers
	m, err := New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	local, others := m.MemberID(), []uint64{}
	for _, x := range m.boot.InitialMembers {
		if x.ID != local {
			others = append(others, x.ID)
		}
	}
	cluster := m.ClusterID()
	m.Abandon()

	cfg.ForceNewCluster = true
	m = run(t, cfg)
	list, _, removed := listed(m)
	if !slices.Equal(list, []uint64{local}) || !slices.Equal(removed, others) || m.ClusterID() != cluster {
		t.Fatalf("members %x, removed %x, cluster %x", list, removed, m.ClusterID())
	}
	put(t, m, "k", "v")
	learner := members.Member{ID: 99, PeerURLs: []string{"http://127.0.0.1:9"}, IsLearner: true}
	if r, err := m.ProposeConfChange(t.Context(), members.Add(learner), nil); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	stop(t, m)

	for range 2 { // the second one finds nothing to do
		m = run(t, cfg)
		if list, _, removed := listed(m); !slices.Equal(list, []uint64{local}) || !slices.Contains(removed, 99) {
			t.Errorf("members %x, removed %x", list, removed)
		}
		stop(t, m)
	}
	cfg.ForceNewCluster = false
	m = run(t, cfg)
	defer stop(t, m)
	view := m.View()
	defer view.Release()
	if list := view.Members.List(); len(list) != 1 || view.KV.Keys() != 1 {
		t.Errorf("%d members, %d keys after an ordinary start", len(list), view.KV.Keys())
	}
}

// What a sole voter has acknowledged survives a forced start, though the log does not call it committed: only the
// next append writes that down.
func TestForceKeepsTheTail(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	cfg := testConfig(t, dir, Mailboxes{})
	m := run(t, cfg)
	put(t, m, "k", "v")
	stop(t, m)
	m, err := New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	view := m.View()
	last := m.boot.LastIndex()
	m.boot.HardState.Commit -= 2
	if err := m.boot.ForceNewCluster(view.Members); err != nil || m.boot.LastIndex() != last {
		t.Errorf("%v; the log ended at %d, now at %d", err, last, m.boot.LastIndex())
	}
	view.Release()
	m.Abandon()
}

// What the log of one of three holds beyond its commit index is given up: the majority may have committed something
// else there. It does not come back at the next start either.
func TestForceGivesUpTheTail(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	cfg := testConfig(t, dir, Mailboxes{})
	cfg.InitialCluster = threeMembers
	m, err := New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	local, founded := m.MemberID(), m.boot.LastIndex()
	for i := range uint64(5) { // the first one adds a member, the others write
		e := wire.NewEntry(raftpb.EntryNormal, 1, founded+1+i, nil)
		if i == 0 {
			added := members.Add(members.Member{ID: 99, PeerURLs: []string{"http://127.0.0.1:9"}})
			data, err := proto.Marshal(added)
			if err != nil {
				t.Fatal(err)
			}
			e = wire.NewEntry(raftpb.EntryConfChange, 1, founded+1, data)
		}
		m.boot.WAL.AppendEntry(e)
	}
	if _, err := m.boot.WAL.Flush(true); err != nil {
		t.Fatal(err)
	}
	m.Abandon()

	cfg.ForceNewCluster = true
	for range 2 {
		if m, err = New(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		last, commit := m.boot.LastIndex(), m.boot.HardState.Commit
		m.Abandon()
		if last != founded+2 || commit != last { // the removals of the two others
			t.Errorf("the log ends at %d, committed to %d; %d entries were founded", last, commit, founded)
		}
	}
	m = run(t, cfg)
	defer stop(t, m)
	if list, _, removed := listed(m); !slices.Equal(list, []uint64{local}) || slices.Contains(removed, 99) {
		t.Errorf("members %x, removed %x", list, removed)
	}
}
