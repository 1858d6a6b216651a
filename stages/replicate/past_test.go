package replicate

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

// tiny keeps nearly nothing in memory.
func tiny(s *Settings) { s.LogBytesMax, s.Retention.SnapshotBytes = 20*size, 2<<20 }

// others are the members that do not lead.
func (c *cluster) others(l *member) (list []*member) {
	for _, id := range c.ids {
		if m := c.members[id]; m != nil && m != l {
			list = append(list, m)
		}
	}
	return list
}

// write proposes n entries of 10 bytes, one at a time, and looks at the memory that they take.
func (c *cluster) write(l *member, n int) {
	c.t.Helper()
	for range n {
		l.c.propose([]*raftpb.Entry{{Data: make([]byte, 10)}})
		c.run()
		c.bounded(l)
	}
}

func (c *cluster) bounded(l *member) {
	c.t.Helper()
	p, bound := &l.c.log.past, l.c.set.LogBytesMax
	if l.c.log.bytes > bound || p.windowBytes > bound {
		c.t.Fatalf("%d bytes in the log and %d in the window, above the bound of %d", l.c.log.bytes, p.windowBytes, bound)
	}
	if int64(len(p.pieces)) > p.bytes/max(p.pieceBytes, 1)+2 || len(p.runs) > 3 {
		c.t.Fatalf("%d pieces and %d terms for %d bytes", len(p.pieces), len(p.runs), p.bytes)
	}
}

// settle lets time pass until m has what l has.
func (c *cluster) settle(l, m *member) {
	c.t.Helper()
	for range 300 {
		if m.index == l.index {
			return
		}
		c.tick(1)
		c.bounded(l)
	}
	c.t.Fatalf("member %d stays at %d, the leader is at %d", m.c.set.ID, m.index, l.index)
}

func (m *member) snapshot(at uint64) *raftpb.Snapshot {
	term, err := m.c.log.Term(at)
	if err != nil {
		m.t.Fatal(err)
	}
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index: new(at), Term: new(term), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}}}
}

// A follower that is behind what memory holds, but not by more than CatchUpEntries, gets all from the segments, while
// writes go on; nobody asks for a snapshot. Then the segments may go.
func TestFollowerCatchesUpFromSegments(t *testing.T) {
	c := newCluster(t, 3, tiny)
	l := c.elect()
	f := c.others(l)[0]
	c.isolate(f.c.set.ID)
	c.write(l, 500)
	if first := l.c.log.index + 1; first < 400 {
		t.Fatalf("memory begins at %d", first)
	}
	if l.c.log.past.bytes < 400*size {
		t.Fatalf("only %d bytes are kept in segments", l.c.log.past.bytes)
	}
	c.heal()
	c.write(l, 50)
	c.settle(l, f)
	if l.wants || f.installed != 0 || c.rereads < 10 {
		t.Errorf("snapshot wanted %t, installed at %d, %d rereads", l.wants, f.installed, c.rereads)
	}
	c.write(l, 200)
	c.tick(1)
	if p := &l.c.log.past; len(p.window) != 0 || p.index < 500 {
		t.Errorf("still a window of %d entries, segments kept from %d on", len(p.window), p.index+1)
	}
}

// A follower behind more than CatchUpEntries is sent one snapshot. All that is written while that is made, is on its
// way and is being installed it gets from the segments.
func TestOneSnapshotIsEnough(t *testing.T) {
	c := newCluster(t, 3, func(s *Settings) { tiny(s); s.CatchUpEntries = 50 })
	l := c.elect()
	f := c.others(l)[0]
	c.isolate(f.c.set.ID)
	c.write(l, 500)
	c.heal()
	for i := 0; !l.wants; i++ {
		if i > 50 {
			t.Fatal("no snapshot is wanted")
		}
		c.tick(1)
	}
	snapshot := l.snapshot(l.index)
	c.write(l, 300) // while it is being made
	if got := l.c.log.past.index; got > snapshot.GetMetadata().GetIndex() {
		t.Fatalf("entries up to %d were given up, the snapshot that is being made is at %d", got, snapshot.GetMetadata().GetIndex())
	}
	l.c.offered(snapshot)
	l.wants, f.stalled = false, true
	for i := 0; len(f.appends) == 0 || f.appends[0].Snapshot == nil; i++ {
		if i > 50 {
			t.Fatal("no snapshot arrives")
		}
		c.tick(1)
	}
	l.c.withdrawn(snapshot.GetMetadata().GetIndex()) // all of it has been read
	c.write(l, 100)                                  // before that is known
	l.c.peer(PeerInput{Snapshot: SnapshotDelivered, To: f.c.set.ID})
	l.turn(c)
	c.write(l, 1000) // while it is being written there
	f.stalled = false
	c.settle(l, f)
	if l.wants || f.installed != snapshot.GetMetadata().GetIndex() || len(f.trace) != 1 {
		t.Errorf("another snapshot wanted %t, installed at %d, trace %v", l.wants, f.installed, f.trace)
	}
	c.tick(2)
	c.write(l, 200)
	if got := l.c.log.past.bytes; len(l.c.sending) != 0 || got > 100*size {
		t.Errorf("%d transfers, and %d bytes kept in segments, with everybody up to date", len(l.c.sending), got)
	}
}

// Two followers at different places of the past and one that needs a snapshot are all served, also while a fourth
// does not answer. raft 3.7.0 asks for a snapshot both where entries are gone and where they are to be read back.
func TestFollowersShareTheReader(t *testing.T) {
	c := newCluster(t, 5, func(s *Settings) { tiny(s); s.CatchUpEntries = 1000 })
	l := c.elect()
	o := c.others(l)
	gone, early, late := o[0], o[1], o[2]
	c.isolate(gone.c.set.ID)
	c.write(l, 300)
	l.c.log.past.forget(200, 0)
	c.isolate(early.c.set.ID)
	c.write(l, 300)
	c.heal()
	c.isolate(gone.c.set.ID)
	c.settle(l, early)
	c.isolate(early.c.set.ID)
	c.write(l, 200)
	c.isolate(late.c.set.ID)
	delete(c.cut, [2]uint64{l.c.set.ID, early.c.set.ID})
	delete(c.cut, [2]uint64{early.c.set.ID, l.c.set.ID})
	c.write(l, 100)
	early.stalled = true // it answers, but nothing becomes durable
	c.heal()
	c.isolate(gone.c.set.ID)
	c.settle(l, late)
	early.stalled = false
	c.settle(l, early)
	if l.wants {
		t.Error("a snapshot is wanted by one that can be served without")
	}
	l.c.log.past.forget(l.c.log.index, 0) // as if gone had been away for longer
	c.isolate(late.c.set.ID)
	c.write(l, 100)
	c.heal()
	late.stalled, l.stalled = true, true // what is read back for late takes its time
	for i := 0; !l.wants; i++ {
		if i > 50 {
			t.Fatal("the member behind the past gets no snapshot while another one waits for the reader")
		}
		c.tick(1)
	}
}

// What cannot be read is given up, and the follower is sent a snapshot.
func TestUnreadablePastIsGivenUp(t *testing.T) {
	c := newCluster(t, 3, tiny)
	l := c.elect()
	f := c.others(l)[0]
	c.isolate(f.c.set.ID)
	c.write(l, 300)
	c.heal()
	l.stalled = true
	for i := 0; l.reread == nil; i++ {
		if i > 50 {
			t.Fatal("nothing is read back")
		}
		c.tick(1)
	}
	l.reread = nil
	broken := errors.New("crc mismatch")
	l.c.reread(Rereadings{Err: broken})
	l.c.ready()
	if l.c.out.unreadable != broken || l.c.log.past.bytes != 0 || l.c.log.past.index != l.c.log.index {
		t.Errorf("told %v; %d bytes are kept", l.c.out.unreadable, l.c.log.past.bytes)
	}
	l.c.reset()
	l.stalled = false
	for i := 0; !l.wants; i++ {
		if i > 50 {
			t.Fatal("no snapshot is wanted")
		}
		c.tick(1)
	}
}

// Segments are not kept without end: the oldest go when a follower needs more than a few snapshots would cost.
func TestPastIsBounded(t *testing.T) {
	const bound = 1000 * size
	c := newCluster(t, 3, func(s *Settings) { tiny(s); s.Retention.SnapshotBytes = bound / TransferFactor })
	l := c.elect()
	c.isolate(c.others(l)[0].c.set.ID)
	most := int64(0)
	for range 2000 {
		c.write(l, 1)
		most = max(most, l.c.log.past.bytes)
	}
	if most > bound || most < bound-bound/100 {
		t.Errorf("up to %d bytes were kept, the bound is %d", most, bound)
	}
}

// Terms of the past are told by runs; entries of other terms are not taken in.
func TestPast(t *testing.T) {
	l, err := newLog(Boot{Index: 10, Term: 2, Entries: append(append(logEntries(11, 20, 2), logEntries(21, 21, 3)...), logEntries(22, 40, 7)...)})
	if err != nil {
		t.Fatal(err)
	}
	l.past.pieceBytes = 1 << 20
	l.appliedTo(40)
	l.cut(15)
	l.cut(30)
	for i, want := range map[uint64]uint64{10: 2, 11: 2, 20: 2, 21: 3, 22: 7, 29: 7, 30: 7, 31: 7} {
		if got, err := l.Term(i); got != want || err != nil {
			t.Errorf("term of %d: %d, %v; want %d", i, got, err, want)
		}
	}
	if got := l.past.terms(20, 21); len(got) != 2 || got[0] != (wire.TermRun{Index: 11, Term: 2}) || got[1] != (wire.TermRun{Index: 21, Term: 3}) {
		t.Errorf("terms of 20 and 21: %v", got)
	}
	for name, es := range map[string][]*raftpb.Entry{
		"none": nil, "an overwritten one": logEntries(20, 21, 2), "a later term": logEntries(20, 20, 3), "one in memory": logEntries(30, 31, 7),
		"a gap": append(logEntries(22, 22, 7), logEntries(24, 24, 7)...), "one before": logEntries(10, 12, 2),
	} {
		if l.past.open(es, l.index) {
			t.Errorf("taken in: %s", name)
		}
	}
	if _, err := l.Entries(22, 41, 1<<20); err != raft.ErrCompacted || !l.past.missed {
		t.Errorf("%v, missed %t", err, l.past.missed)
	}
	if _, err := l.Snapshot(); err != raft.ErrSnapshotTemporarilyUnavailable || l.wanted {
		t.Errorf("%v, a snapshot is wanted: %t", err, l.wanted)
	}
	if !l.past.open(logEntries(22, 26, 7), l.index) {
		t.Error("not taken in")
	}
	if es, err := l.Entries(23, 41, 1<<20); err != nil || len(es) != 4 || es[0].GetIndex() != 23 {
		t.Errorf("%d entries, %v", len(es), err)
	}
	if es, err := l.Entries(23, 25, 1<<20); err != nil || len(es) != 2 {
		t.Errorf("%d entries, %v", len(es), err)
	}
	if es, err := l.Entries(22, 41, 0); err != nil || len(es) != 1 {
		t.Errorf("%d entries, %v", len(es), err)
	}
	l.past.forget(25, 0)
	if f, _ := l.FirstIndex(); f != 11 { // the piece is not full: forgotten with what follows
		t.Errorf("first index %d", f)
	}
	l.past.forget(31, 0)
	if f, _ := l.FirstIndex(); f != 31 || l.past.holds(22) || l.past.bytes != 0 {
		t.Errorf("first index %d, %d bytes", f, l.past.bytes)
	}
	if _, err := l.Snapshot(); err != raft.ErrSnapshotTemporarilyUnavailable || !l.wanted {
		t.Errorf("%v, a snapshot is wanted: %t", err, l.wanted)
	}
	l.cut(40)
	if got, err := l.Term(35); got != 7 || err != nil {
		t.Errorf("term of 35: %d, %v", got, err)
	}
}

// An offer ends when somebody is added whom it does not know: raft there would ignore it, and be sent it again and
// again. So it does when those it was on its way to have left.
func TestOfferEndsWithItsConfiguration(t *testing.T) {
	for name, change := range map[string]func(l, f *member) *raftpb.ConfChange{
		"added":   func(*member, *member) *raftpb.ConfChange { return confChange(1, raftpb.ConfChangeAddLearnerNode, 9) },
		"removed": func(_, f *member) *raftpb.ConfChange { return confChange(1, raftpb.ConfChangeRemoveNode, f.c.set.ID) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3, func(s *Settings) { tiny(s); s.CatchUpEntries = 50 })
			l := c.elect()
			f := c.others(l)[0]
			c.isolate(f.c.set.ID)
			c.write(l, 200)
			c.heal()
			for i := 0; !l.wants; i++ {
				if i > 50 {
					t.Fatal("no snapshot is wanted")
				}
				c.tick(1)
			}
			l.wants, f.stalled = false, true
			at := l.index
			l.c.offered(l.snapshot(at))
			c.tick(2)
			if len(l.c.sending) != 1 || l.c.log.offer == nil {
				t.Fatalf("%d transfers, offer %v", len(l.c.sending), l.c.log.offer)
			}
			l.change(c, change(l, f))
			c.run()
			c.tick(2)
			if l.c.log.offer != nil || l.spent != at {
				t.Errorf("still offered: %v, ended: %d", l.c.log.offer, l.spent)
			}
			l.c.offered(l.snapshot(l.index)) // of before the change
			if got := l.c.log.offer == nil; got != (name == "added") {
				t.Errorf("an offer of before the change is refused: %t", got)
			}
		})
	}
}

// A member that is short of space purges its segments, so it cannot rely on them for the catch-up entries.
func TestNewLeaderSendsTheCatchUpEntriesFromMemory(t *testing.T) {
	const entries, dataBytes = 300, 32 << 10
	c := newCluster(t, 3, func(s *Settings) { s.CatchUpEntries, s.LogBytesMax = 5000, 64<<20 })
	old := c.elect()
	next, behind := c.others(old)[0], c.others(old)[1]
	c.isolate(behind.c.set.ID)
	for range entries {
		old.c.propose([]*raftpb.Entry{{Data: make([]byte, dataBytes)}})
		c.run()
	}
	c.heal()
	c.isolate(old.c.set.ID)
	c.settle(next, behind)
	if next.wants || behind.installed != 0 || c.rereads != 0 || behind.index < entries {
		t.Errorf("snapshot wanted %t, installed at %d, %d rereads, follower at %d",
			next.wants, behind.installed, c.rereads, behind.index)
	}
}
