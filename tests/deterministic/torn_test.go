package deterministic

import (
	"errors"
	"math/rand/v2"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
	"sluice/stages/wire"
)

// Random search rarely tears a write exactly between two membership changes and the hard state that follows them.
func TestTornWriteLeavesOneUncommittedMembershipChange(t *testing.T) {
	s := &simulation{ctx: t.Context(), dir: t.TempDir(), counts: &counts{}}
	s.scheduler = &scheduler{rng: rand.New(rand.NewPCG(1, 0))}
	s.draw()
	s.hazards = hazards{}
	m := s.members[0]
	m.start()
	m.crash()

	recovered, err := wal.Recover(
		wal.Config{Disk: m.disk, Dir: m.disk.logDir, SegmentBytes: s.base.SegmentBytes}, wal.Snapshot{})
	if err = errors.Join(s.err, err); err != nil {
		t.Fatal(err)
	}
	log, err := recovered.Resume()
	if err != nil {
		t.Fatal(err)
	}
	first := log.LastIndex() + 1
	for index := first; index <= first+1; index++ {
		added := s.addMachine()
		change := members.Add(members.Member{ID: added.id, PeerURLs: peerURLs(added.name)})
		change.Id = new(index)
		data, err := proto.Marshal(change)
		if err != nil {
			t.Fatal(err)
		}
		log.AppendEntry(wire.NewEntry(raftpb.EntryConfChange, 2, index, data))
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}

	m.start()
	defer m.stop()
	if s.err != nil || m.durable.commit != first || m.durable.term != 2 {
		t.Errorf("recovered %+v with error %v, want term 2 and commit %d", m.durable, s.err, first)
	}
}
