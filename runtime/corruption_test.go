package runtime

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/stages/apply/members"
	"sluice/stages/apply/mvcc"
)

// What the periodic check counts as a conflict with the leader.
//
// Rule: contract/disk-and-peer.md section 13.
func TestDiffering(t *testing.T) {
	own := NeighbourHash{Revision: 9, HashRevision: 9, CompactRevision: 5, Hash: 7}
	later := NeighbourHash{Revision: 12, HashRevision: 12, CompactRevision: 8, Hash: 70}
	peer := func(revision, compact int64, hash uint32) []peerHash {
		return []peerHash{{id: 2, err: errSilent}, {id: 3, hash: NeighbourHash{
			Revision: revision, HashRevision: 9, CompactRevision: compact, Hash: hash,
		}}}
	}
	for i, c := range []struct {
		before, after NeighbourHash
		peers         []peerHash
		want          uint64
	}{
		{own, own, peer(9, 5, 7), 0},
		{own, own, peer(9, 5, 8), 3},
		{own, own, peer(9, 4, 8), 0}, // not comparable
		{own, own, peer(10, 5, 7), 3},
		{own, own, peer(9, 6, 7), 3},
		{own, later, peer(12, 8, 8), 0},
		{own, later, peer(13, 5, 7), 3},
		{own, NeighbourHash{Revision: 9, HashRevision: 9, CompactRevision: 5, Hash: 8}, peer(9, 5, 7), 1},
		{own, NeighbourHash{Revision: 9, HashRevision: 9, CompactRevision: 6, Hash: 8}, peer(9, 5, 7), 0},
	} {
		if id, why := differing(1, c.before, c.after, c.peers); id != c.want || (why == "") != (id == 0) {
			t.Errorf("case %d: %d, %q, want %d", i, id, why, c.want)
		}
	}
}

// Who is corrupt after a compaction: the minority, or nobody in particular.
func TestMinorities(t *testing.T) {
	own := mvcc.CompactionHash{Hash: 7, Previous: 5, Revision: 9}
	peer := func(id uint64, compact int64, hash uint32) peerHash {
		return peerHash{id: id, hash: NeighbourHash{CompactRevision: compact, Hash: hash}}
	}
	silent := peerHash{id: 9, err: errSilent}
	for i, c := range []struct {
		peers    []peerHash
		corrupt  []uint64
		answered bool
	}{
		{[]peerHash{peer(2, 5, 7), peer(3, 5, 7)}, nil, true},
		{[]peerHash{peer(2, 5, 7), silent}, nil, false},
		{[]peerHash{peer(2, 5, 7), peer(3, 4, 8)}, nil, false},
		{[]peerHash{peer(2, 5, 7), peer(3, 5, 8)}, []uint64{3}, true},
		{[]peerHash{peer(2, 5, 8), peer(3, 5, 8)}, []uint64{1}, true},
		{[]peerHash{peer(2, 5, 8), peer(3, 5, 9)}, []uint64{0}, true},
		{[]peerHash{peer(2, 5, 8), silent}, []uint64{0}, false},
		{[]peerHash{peer(2, 5, 8)}, []uint64{0}, true},
	} {
		if corrupt, answered := minorities(1, own, c.peers); !slices.Equal(corrupt, c.corrupt) || answered != c.answered {
			t.Errorf("case %d: %d, %t", i, corrupt, answered)
		}
	}
}

// A member whose keys differ from another's of the same revision is not started; one that cannot be compared
// is. The leader raises the alarm once, for member 0: one copy against one is no majority.
func TestCorruption(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	answer := func(rev int64) (NeighbourHash, error) { return NeighbourHash{}, errSilent }
	cfg.Neighbours = neighbours{"http://127.0.0.1:9": {hash: func(rev int64) (NeighbourHash, error) { return answer(rev) }}}
	m := run(t, cfg)
	put(t, m, "k", "v")
	learner := members.Member{ID: 99, PeerURLs: []string{"http://127.0.0.1:9"}, IsLearner: true}
	if r, err := m.ProposeConfChange(t.Context(), members.Add(learner), nil); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	own, err := m.ownHash()
	if err != nil {
		t.Fatal(err)
	}
	stop(t, m)

	cfg.InitialCorruptCheck = true
	for _, c := range []struct {
		name   string
		answer NeighbourHash
		err    error
		want   error
	}{
		{"silent", NeighbourHash{}, errSilent, nil},
		{"equal", own, nil, nil},
		{"other compaction", NeighbourHash{Revision: 2, HashRevision: 2, CompactRevision: 1, Hash: own.Hash + 1}, nil, nil},
		{"different", NeighbourHash{Revision: 2, HashRevision: 2, CompactRevision: -1, Hash: own.Hash + 1}, nil, ErrInconsistent},
	} {
		answer = func(rev int64) (NeighbourHash, error) {
			if rev != own.HashRevision {
				t.Errorf("%s: asked for revision %d, want %d", c.name, rev, own.HashRevision)
			}
			return c.answer, c.err
		}
		m, err := New(t.Context(), cfg)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
		if err == nil {
			m.Abandon()
		}
	}

	cfg.InitialCorruptCheck, cfg.CorruptCheck = false, time.Hour
	m = run(t, cfg)
	defer stop(t, m)
	answer = func(int64) (NeighbourHash, error) {
		return NeighbourHash{Revision: 2, HashRevision: 2, CompactRevision: -1, Hash: own.Hash + 1}, nil
	}
	for range 2 {
		if err := m.checkHash(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	view := m.View()
	defer view.Release()
	if len(view.Alarms) != 1 || view.Alarms[0].MemberID != 0 || view.Alarms[0].Alarm != pb.AlarmType_CORRUPT {
		t.Errorf("alarms %v", view.Alarms)
	}
}
