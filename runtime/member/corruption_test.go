package member

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/workers/monitor"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

// A member whose keys differ from another's of the same revision is not started; one that cannot be compared
// is. The leader raises the alarm once, for member 0: one copy against one is no majority.
func TestCorruption(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	answer := func(rev int64) (ask.Hash, error) { return ask.Hash{}, errSilent }
	cfg.Neighbours = neighbours{"http://127.0.0.1:9": {hash: func(rev int64) (ask.Hash, error) { return answer(rev) }}}
	m := run(t, cfg)
	put(t, m, "k", "v")
	learner := members.Member{ID: 99, PeerURLs: []string{"http://127.0.0.1:9"}, IsLearner: true}
	if r, err := m.ProposeConfChange(t.Context(), members.Add(learner), nil); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	before := m.View()
	own := ask.Hash{Revision: before.KV.Revision()}
	var err error
	own.Hash, own.CompactRevision, own.HashRevision, err = before.KV.HashKV(0)
	before.Release()
	if err != nil {
		t.Fatal(err)
	}
	stop(t, m)

	cfg.InitialCorruptCheck = true
	for _, c := range []struct {
		name   string
		answer ask.Hash
		err    error
		want   error
	}{
		{"silent", ask.Hash{}, errSilent, nil},
		{"equal", own, nil, nil},
		{"other compaction", ask.Hash{Revision: 2, HashRevision: 2, CompactRevision: 1, Hash: own.Hash + 1}, nil, nil},
		{"different", ask.Hash{Revision: 2, HashRevision: 2, CompactRevision: -1, Hash: own.Hash + 1},
			nil, monitor.ErrInconsistent},
	} {
		answer = func(rev int64) (ask.Hash, error) {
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
	answer = func(int64) (ask.Hash, error) {
		return ask.Hash{Revision: 2, HashRevision: 2, CompactRevision: -1, Hash: own.Hash + 1}, nil
	}
	for range 2 {
		if err := m.corruption.Check(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	view := m.View()
	defer view.Release()
	if len(view.Alarms) != 1 || view.Alarms[0].MemberID != 0 || view.Alarms[0].Alarm != pb.AlarmType_CORRUPT {
		t.Errorf("alarms %v", view.Alarms)
	}
}
