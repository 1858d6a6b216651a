package replicate

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// retentionScene is a cluster with the default CatchUpEntries, and little of its log in memory.
type retentionScene struct {
	*cluster
	leader, next, away *member
}

// newRetentionScene takes the bounds in entries.
func newRetentionScene(t *testing.T, snapshot, kept, room int64, catchUp uint64) *retentionScene {
	s := &retentionScene{cluster: newCluster(t, 3, func(s *Settings) {
		s.LogBytesMax, s.CatchUpEntries = 200*size, catchUp
		s.Retention = Retention{SnapshotBytes: snapshot * size, KeptBytes: kept * size, RoomBytes: room * size}
	})}
	s.leader = s.elect()
	s.next, s.away = s.others(s.leader)[0], s.others(s.leader)[1]
	return s
}

func (s *retentionScene) write(entries int) {
	for range entries / 100 {
		batch := make([]*raftpb.Entry, 100)
		for i := range batch {
			batch[i] = &raftpb.Entry{Data: make([]byte, 10)}
		}
		s.leader.c.propose(batch)
		s.tick(1)
	}
}

func (s *retentionScene) setDown(down bool) {
	s.heal()
	if down {
		s.isolate(s.away.c.set.ID)
	}
	s.leader.c.set.Retention.VoterDown, s.next.c.set.Retention.VoterDown = down, down
}

func (s *retentionScene) handOver() {
	s.leader.c.transfer(s.next.c.set.ID)
	s.run()
	s.leader, s.next = s.next, s.leader
	if !s.leader.c.standing.Leading {
		s.t.Fatal("the leadership has not moved")
	}
}

func (s *retentionScene) checkKept(entries int64) {
	s.t.Helper()
	for _, m := range []*member{s.leader, s.next} {
		if got := (m.c.log.past.bytes + m.c.log.bytes) / size; got > entries+cutEvery || got < entries-cutEvery {
			s.t.Errorf("member %d keeps %d entries, want %d", m.c.set.ID, got, entries)
		}
	}
}

func TestReturningMemberGetsTheLogWhileThatIsKeptAndCheaper(t *testing.T) {
	const missed = 12_000
	for name, c := range map[string]struct {
		snapshot, kept, room int64
		catchUp              uint64
		wantSnapshot         bool
	}{
		"the WAL keeps it anyway":        {snapshot: 50_000, kept: 13_000},
		"the volume has room":            {snapshot: 50_000, kept: 1000, room: 20_000},
		"the volume has too little room": {snapshot: 50_000, kept: 1000, room: 10_000, wantSnapshot: true},
		"a snapshot is smaller":          {snapshot: 10_000, kept: 50_000, room: 50_000, wantSnapshot: true},
		"fewer catch-up entries are set": {snapshot: 50_000, kept: 50_000, catchUp: 4999, wantSnapshot: true},
	} {
		for _, moves := range []bool{false, true} {
			s := newRetentionScene(t, c.snapshot, c.kept, c.room, c.catchUp)
			s.write(6000)
			s.setDown(true)
			s.write(missed / 2)
			if moves {
				s.handOver()
			}
			s.write(missed / 2)
			s.setDown(false)
			s.leader.c.cut() // before the member has shown where its log ends
			s.tick(5)
			if l := s.leader; l.wants != c.wantSnapshot || (s.away.index == l.index) == c.wantSnapshot {
				t.Errorf("%s, new leader %t: snapshot wanted: %t, follower at %d of %d",
					name, moves, l.wants, s.away.index, l.index)
			}
		}
	}
}

func TestFollowersKeepWhatAVoterMissedBeforeItCountedAsDown(t *testing.T) {
	s := newRetentionScene(t, 50_000, 8000, 50_000, 0)
	s.write(25_000)
	s.isolate(s.away.c.set.ID)
	s.write(7000)
	s.setDown(true)
	s.write(7000)
	s.handOver()
	s.setDown(false)
	s.tick(5)
	if l := s.leader; l.wants || s.away.index != l.index {
		t.Errorf("snapshot wanted: %t, follower at %d of %d", l.wants, s.away.index, l.index)
	}
}

func TestExtraLogIsGivenUpOnceItCannotHelp(t *testing.T) {
	for name, end := range map[string]func(*retentionScene){
		"the voter has caught up": func(s *retentionScene) {
			s.setDown(false)
			s.tick(returnElections*s.leader.c.set.ElectionTicks + 2)
		},
		"the room is gone": func(s *retentionScene) {
			s.leader.c.set.Retention.RoomBytes, s.next.c.set.Retention.RoomBytes = 0, 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRetentionScene(t, 20_000, 6000, 50_000, 0)
			s.write(8000)
			s.checkKept(6000)
			s.setDown(true)
			s.write(10_000)
			s.checkKept(6000 + 10_000)
			end(s)
			s.write(200)
			s.checkKept(6000)
		})
	}
}

// Fewer than CatchUpEntries entries can exceed the bound in bytes.
func TestEveryMemberKeepsTheSameBytesOfLargeEntriesForAnAbsentVoter(t *testing.T) {
	s := newRetentionScene(t, 1000, 300, 2000, 0)
	s.write(2000)
	s.setDown(true)
	s.tick(returnElections*s.leader.c.set.ElectionTicks + 1)
	for range 3 {
		s.write(900)
		s.checkKept(1000)
	}
}

func TestOnlyAMemberWithAnEmptyLogNeedsASnapshotOfAShortHistory(t *testing.T) {
	s := newRetentionScene(t, 1<<30, 1<<30, 0, 0)
	s.setDown(true)
	s.write(6000)
	s.setDown(false)
	s.settle(s.leader, s.away)
	if first, _ := s.leader.c.log.FirstIndex(); first != 2 || s.leader.wants {
		t.Errorf("the log begins at %d; snapshot wanted: %t", first, s.leader.wants)
	}
}

func TestFollowerCatchesUpNoFasterThanItApplies(t *testing.T) {
	const puts, dataBytes, window = 200, 100 << 10, 2 << 20
	c := newCluster(t, 3, func(s *Settings) { s.AppendBytesMax = window })
	l := c.elect()
	f := c.others(l)[0]
	c.isolate(f.c.set.ID)
	l.c.peer(PeerInput{Unreachable: f.c.set.ID})
	for range puts {
		l.put(c, dataBytes)
	}
	c.heal()
	_, bytes := c.countAppends(f)
	f.slow = true
	for i := 0; f.index < l.index; i++ {
		c.tick(3)
		if held := f.c.log.unapplied; held > 2*window+2*messageBytesMax || i > puts {
			t.Fatalf("%d bytes wait for apply, which is at entry %d of %d", held, f.index, l.index)
		}
		if len(f.work) > 0 {
			f.apply(c)
		}
	}
	if *bytes > puts*dataBytes+messageBytesMax {
		t.Errorf("%d bytes were sent for %d", *bytes, puts*dataBytes)
	}
}
