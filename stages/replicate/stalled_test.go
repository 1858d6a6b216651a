package replicate

import (
	"encoding/binary"
	"runtime"
	"testing"
	"weak"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
)

func aheadOfDisk(s *Settings) { s.UnsyncedBytesMax = 16 << 20 }

// repeatingLeader probes a follower as etcd does: after each heartbeat response, it sends every entry again.
type repeatingLeader struct {
	*cluster
	follower    *member
	id, term    uint64
	index, from uint64 // the probe follows this entry, of term from
	entries     []*raftpb.Entry
	beats       uint64
	confirmed   uint64 // the newest heartbeat that got a response
	sentBytes   int
	frames      []weak.Pointer[byte]
	frameBytes  []int
}

// newRepeatingLeader returns a leader that was elected while the disk of its follower was stalled.
func newRepeatingLeader(t *testing.T) *repeatingLeader {
	c := newCluster(t, 3, aheadOfDisk)
	old := c.elect()
	c.tick(1)
	old.stalled = true
	l := &repeatingLeader{
		cluster: c, follower: old, id: c.others(old)[0].c.set.ID, term: old.c.standing.Term + 1,
		index: old.c.log.last(), from: old.c.standing.Term,
	}
	c.ids = []uint64{old.c.set.ID}
	return l
}

func (l *repeatingLeader) put(bytes int) {
	index := l.index + uint64(len(l.entries)) + 1
	l.entries = append(l.entries, wire.NewEntry(raftpb.EntryNormal, l.term, index, make([]byte, bytes)))
}

// deliver passes a message through the real codec, and sends a probe for each heartbeat response that follows.
func (l *repeatingLeader) deliver(m *raftpb.Message) {
	m.From, m.To, m.Term = new(l.id), new(l.follower.c.set.ID), new(l.term)
	frame := wire.AppendMessage(nil, m)
	l.sentBytes += len(frame)
	l.frames, l.frameBytes = append(l.frames, weak.Make(&frame[0])), append(l.frameBytes, len(frame))
	decoded, err := wire.DecodeMessage(frame)
	if err != nil {
		l.t.Fatal(err)
	}
	l.follower.c.peer(PeerInput{Messages: []*raftpb.Message{decoded}})
	l.settle()
}

func (l *repeatingLeader) settle() {
	l.follower.turn(l.cluster)
	for l.follower.step(l.cluster) {
	}
	responses := l.net
	l.net = nil
	for _, m := range responses {
		if m.GetType() == raftpb.MsgHeartbeatResp {
			l.confirmed = heartbeatOf(m)
			l.deliver(&raftpb.Message{
				Type: raftpb.MsgApp.Enum(), Index: new(l.index), LogTerm: new(l.from), Entries: l.entries,
				Commit: new(l.index + uint64(len(l.entries))),
			})
		}
	}
}

// read sends the heartbeat of one read round.
func (l *repeatingLeader) read() {
	l.beats++
	l.deliver(&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), Context: binary.LittleEndian.AppendUint64(nil, l.beats)})
}

func (l *repeatingLeader) tick() {
	l.follower.c.tick(l.follower.c.lastTick+100, 100)
	l.settle()
}

// liveFrameBytes returns the size of the received frames that the follower still references.
func (l *repeatingLeader) liveFrameBytes() (bytes int) {
	runtime.GC()
	for i, frame := range l.frames {
		if frame.Value() != nil {
			bytes += l.frameBytes[i]
		}
	}
	runtime.KeepAlive(l.follower)
	return bytes
}

func (m *member) waitingResponses() (n int) {
	for _, a := range m.appends {
		n += len(a.Responses)
	}
	for _, a := range m.c.appends {
		n += len(a.Responses)
	}
	return n
}

func TestStalledFollowerKeepsNoRepeatedProbe(t *testing.T) {
	l := newRepeatingLeader(t)
	l.put(100 << 10)
	for range 100 {
		l.read()
		l.tick()
	}
	if live := l.liveFrameBytes(); live > 2*100<<10 {
		t.Errorf("frames of %d bytes are live for one entry of 100 KiB", live)
	}
}

func TestNewEntryDoesNotKeepTheRepeatedOnesBeforeIt(t *testing.T) {
	const puts, size = 100, 1 << 10
	l := newRepeatingLeader(t)
	for range puts {
		l.put(size)
		l.read()
		l.tick()
	}
	if live := l.liveFrameBytes(); live > puts*size || l.follower.c.log.last() != l.index+puts {
		t.Errorf("frames of %d bytes are live, and the log ends at %d", live, l.follower.c.log.last())
	}
}

func TestProbesOfOneTurnKeepOneCopyOfEachEntry(t *testing.T) {
	const puts, size = 100, 1 << 10
	l := newRepeatingLeader(t)
	for range puts {
		l.put(size)
		frame := wire.AppendMessage(nil, &raftpb.Message{
			Type: raftpb.MsgApp.Enum(), From: new(l.id), To: new(l.follower.c.set.ID), Term: new(l.term),
			Index: new(l.index), LogTerm: new(l.from), Entries: l.entries,
		})
		l.frames, l.frameBytes = append(l.frames, weak.Make(&frame[0])), append(l.frameBytes, len(frame))
		m, err := wire.DecodeMessage(frame)
		if err != nil {
			t.Fatal(err)
		}
		l.follower.c.peer(PeerInput{Messages: []*raftpb.Message{m}})
	}
	l.settle()
	if live := l.liveFrameBytes(); live > puts*size || l.follower.c.log.last() != l.index+puts {
		t.Errorf("frames of %d bytes are live, and the log ends at %d", live, l.follower.c.log.last())
	}
}

func TestWaitingResponsesDoNotGrowWithReadsOrTime(t *testing.T) {
	c := newCluster(t, 3, aheadOfDisk)
	l := c.elect()
	stalled, other := c.others(l)[0], c.others(l)[1]
	stalled.stalled = true
	c.cut[[2]uint64{l.c.set.ID, other.c.set.ID}] = true // it keeps asking for pre-votes
	l.propose(c, 1, 1)
	for round := uint64(1); round <= 2000; round++ {
		l.c.read(round)
		l.turn(c)
		c.tick(1)
		stalled.c.peer(PeerInput{Messages: []*raftpb.Message{{
			Type: raftpb.MsgPreVote.Enum(), From: new(other.c.set.ID), To: new(stalled.c.set.ID), Term: new(uint64(1)),
		}}})
	}
	if n := stalled.waitingResponses(); n > 8 {
		t.Errorf("%d responses wait for the disk", n)
	}
	stalled.stalled = false
	c.run()
	if got := l.values(); len(got) != 1 {
		t.Errorf("the leader has applied %v after the stall", got)
	}
}

func TestStalledFollowerLimitsTheRepetitionsOfAnEtcdLeader(t *testing.T) {
	const ticks = 100
	l := newRepeatingLeader(t)
	l.put(messageBytesMax)
	silence, longest := 0, 0
	for range ticks {
		before := l.confirmed
		for range 20 {
			l.read()
		}
		l.tick()
		silence++
		if l.confirmed > before {
			silence = 0
		}
		longest = max(longest, silence)
	}
	if most := (ticks/4 + 2) * messageBytesMax; l.sentBytes > most {
		t.Errorf("the leader has sent %d bytes in %d ticks, want at most %d", l.sentBytes, ticks, most)
	}
	if longest > l.follower.c.set.ElectionTicks/2 {
		t.Errorf("no heartbeat got a response for %d ticks, so a leader that needs this follower may step down", longest)
	}
	l.follower.stalled = false
	l.settle()
	if l.confirmed != l.beats {
		t.Errorf("after the stall, heartbeat %d of %d is confirmed", l.confirmed, l.beats)
	}
}

// handOverFromStall stalls the disk of the leader, and makes another member lead.
func handOverFromStall(c *cluster) (stalled, leader *member) {
	stalled = c.elect()
	c.tick(1)
	stalled.stalled = true
	stalled.c.transfer(c.others(stalled)[0].c.set.ID)
	stalled.turn(c)
	return stalled, c.elect()
}

// countAppends counts the MsgApps to a member from now on, and the bytes of their entries.
func (c *cluster) countAppends(to *member) (messages, bytes *int) {
	messages, bytes = new(0), new(0)
	c.sent = func(m *raftpb.Message) {
		if m.GetType() == raftpb.MsgApp && m.GetTo() == to.c.set.ID {
			*messages++
			for _, e := range m.GetEntries() {
				*bytes += len(e.GetData())
			}
		}
	}
	return messages, bytes
}

func (m *member) put(c *cluster, bytes int) {
	m.c.propose([]*raftpb.Entry{{Data: make([]byte, bytes)}})
	m.turn(c)
	c.run()
}

func (m *member) readTimes(c *cluster, n int) {
	for range n {
		m.c.read(m.c.round + 1)
		m.turn(c)
		c.run()
	}
}

func TestLeaderSendsEachEntryOnceToAStalledMember(t *testing.T) {
	const puts, size = 300, 4 << 10
	c := newCluster(t, 3, aheadOfDisk)
	stalled, l := handOverFromStall(c)
	_, bytes := c.countAppends(stalled)
	for i := range puts {
		l.put(c, size)
		l.readTimes(c, 3)
		c.tick(1)
		if i < puts/2 && stalled.index != l.index {
			t.Fatalf("the stalled member has applied entry %d of %d", stalled.index, l.index)
		}
	}
	if *bytes > messageBytesMax {
		t.Errorf("%d bytes were sent during the stall", *bytes)
	}
	stalled.stalled = false
	c.run()
	if stalled.index != l.index || *bytes > puts*size+messageBytesMax {
		t.Errorf("it has applied entry %d of %d, and was sent %d bytes of %d", stalled.index, l.index, *bytes, puts*size)
	}
}

func TestReadsCauseNoAppendsToAStalledMember(t *testing.T) {
	for _, probed := range []bool{false, true} {
		c := newCluster(t, 3, aheadOfDisk)
		var stalled, l *member
		if probed {
			stalled, l = handOverFromStall(c)
		} else {
			l = c.elect()
			stalled = c.others(l)[0]
			stalled.stalled = true
		}
		l.put(c, 100)
		c.tick(1)
		messages, _ := c.countAppends(stalled)
		l.readTimes(c, 100)
		if *messages > 0 || l.round != 100 {
			t.Errorf("probed %t: %d appends for %d reads", probed, *messages, l.round)
		}
	}
}

func TestRaftReadsOneEntryForAProbeThatCannotGrow(t *testing.T) {
	c := newCluster(t, 3, aheadOfDisk)
	stalled, l := handOverFromStall(c)
	for _, size := range []int{100, 100, 600 << 10, 600 << 10} {
		l.put(c, size)
		c.tick(2)
		l.c.peer(PeerInput{Messages: []*raftpb.Message{{
			Type: raftpb.MsgHeartbeatResp.Enum(), From: new(stalled.c.set.ID), To: new(l.c.set.ID),
			Term: new(l.c.standing.Term),
		}}})
		rd := l.c.node.Ready()
		if len(rd.Messages) != 1 || len(rd.Messages[0].GetEntries()) != 1 {
			t.Fatalf("after a put of %d bytes, raft has built %.200v", size, rd.Messages)
		}
		l.c.take(&rd)
	}
}

func TestMemberThatDiscardsEntriesIsSentOnlyOneAtATime(t *testing.T) {
	const puts, size, ticks = 100, 32 << 10, 200
	c := newCluster(t, 3, aheadOfDisk)
	l := c.elect()
	f := c.others(l)[0]
	f.full = true
	_, bytes := c.countAppends(f)
	for range puts {
		l.put(c, size)
	}
	for range ticks {
		l.readTimes(c, 5)
		c.tick(1)
	}
	if most := 2*puts*size + 2*messageBytesMax + ticks*size; *bytes > most {
		t.Errorf("%d bytes were sent, want at most %d", *bytes, most)
	}
	f.full = false
	c.tick(2)
	if f.index != l.index {
		t.Errorf("with room again, it has applied entry %d of %d", f.index, l.index)
	}
}

func TestStalledMemberGetsAPieceOfItsProbeThatWasLost(t *testing.T) {
	c := newCluster(t, 3, aheadOfDisk)
	stalled, l := handOverFromStall(c)
	for range 3 {
		stalled.full = true // which loses the piece
		l.put(c, 100)
		c.tick(1)
		stalled.full = false
		l.c.peer(PeerInput{Unreachable: stalled.c.set.ID})
		l.put(c, 100)
		c.tick(l.c.set.ElectionTicks + 1)
		if stalled.index != l.index {
			t.Fatalf("the stalled member has applied entry %d of %d", stalled.index, l.index)
		}
	}
}

func TestCatchUpIsSentWholeAfterAHeartbeatResponseInTheSameTurn(t *testing.T) {
	c := newCluster(t, 3, aheadOfDisk)
	l := c.elect()
	f := c.others(l)[0]
	response := func(kind raftpb.MessageType) *raftpb.Message {
		return &raftpb.Message{
			Type: kind.Enum(), From: new(f.c.set.ID), To: new(l.c.set.ID), Term: new(l.c.standing.Term),
			Index: new(f.c.log.last()),
		}
	}
	c.isolate(f.c.set.ID)
	l.c.node.ReportUnreachable(f.c.set.ID)
	l.proposeEach(c, 1, 10)
	l.c.peer(PeerInput{Messages: []*raftpb.Message{response(raftpb.MsgHeartbeatResp)}})
	c.run()
	c.heal()
	l.c.peer(PeerInput{Messages: []*raftpb.Message{response(raftpb.MsgHeartbeatResp), response(raftpb.MsgAppResp)}})
	c.run()
	c.agree(upTo(10))
}

func TestMemberWithAStalledWALIsSentOneSnapshot(t *testing.T) {
	c := newCluster(t, 3, func(s *Settings) { s.UnsyncedBytesMax, s.CatchUpEntries = 16<<20, 100 })
	stalled, l := handOverFromStall(c)
	snapshots, reported := 0, 0
	c.sent = func(m *raftpb.Message) {
		if m.GetType() == raftpb.MsgSnap {
			snapshots++
		}
	}
	pass := func(ticks int) {
		for range ticks {
			l.put(c, 100)
			c.tick(1)
			if l.wants {
				l.wants = false
				l.c.offered(l.snapshot(l.index))
				c.run()
			}
			if reported < snapshots {
				reported++
				l.c.peer(PeerInput{Snapshot: SnapshotDelivered, To: stalled.c.set.ID})
			}
		}
	}
	pass(4 * transferElections * l.c.set.ElectionTicks)
	if snapshots != 1 {
		t.Errorf("%d snapshots were sent during the stall", snapshots)
	}
	c.isolate(stalled.c.set.ID) // its responses are lost, so the leader has to ask again
	stalled.stalled = false
	c.run()
	c.heal()
	pass(2 * l.c.set.ElectionTicks)
	if snapshots != 2 || stalled.index != l.index {
		t.Errorf("after %d snapshots, it has applied entry %d of %d", snapshots, stalled.index, l.index)
	}
}

func TestResponsesFromBeforeASnapshotCauseNoSecondOne(t *testing.T) {
	c := newCluster(t, 3, func(s *Settings) { aheadOfDisk(s); s.CatchUpEntries = 50 })
	l := c.elect()
	f := c.others(l)[0]
	f.stalled = true
	l.proposeEach(c, 1, 10)
	c.isolate(f.c.set.ID)
	l.c.peer(PeerInput{Unreachable: f.c.set.ID})
	l.proposeEach(c, 11, 300)
	c.heal()
	snapshots := 0
	c.sent = func(m *raftpb.Message) {
		if m.GetType() == raftpb.MsgSnap {
			snapshots++
		}
	}
	c.tick(2)
	l.c.offered(l.snapshot(l.index))
	c.run()
	l.c.peer(PeerInput{Snapshot: SnapshotDelivered, To: f.c.set.ID})
	for len(f.appends) > 0 && f.installed == 0 { // the disk returns, but stays slow
		f.persist(c)
		c.tick(2 * l.c.set.ElectionTicks)
	}
	f.stalled = false
	l.proposeEach(c, 301, 310)
	c.tick(2)
	if snapshots != 1 || f.index != l.index {
		t.Errorf("after %d snapshots, it has applied entry %d of %d", snapshots, f.index, l.index)
	}
}

func TestDeliveredSnapshotThatTheFollowerLostIsSentAgain(t *testing.T) {
	s := newSnapshotScene(t)
	s.send()
	s.loseSnapshots = false
	s.leader.c.peer(PeerInput{Snapshot: SnapshotDelivered, To: s.follower.c.set.ID})
	s.tick(3)
	if s.follower.index != s.leader.index {
		t.Errorf("the follower has applied entry %d of %d", s.follower.index, s.leader.index)
	}
}

func TestLostProbeIsSentAgain(t *testing.T) {
	c := newCluster(t, 3, aheadOfDisk)
	l := c.elect()
	f := c.others(l)[0]
	c.isolate(f.c.set.ID)
	l.c.peer(PeerInput{Unreachable: f.c.set.ID})
	l.proposeEach(c, 1, 10)
	c.heal()
	c.tick(1)
	c.agree(upTo(10))
}

func TestLeaderThatCannotCommitKeepsNoGrowingQueueOfReads(t *testing.T) {
	c := newCluster(t, 3, aheadOfDisk)
	old := c.elect()
	l := c.others(old)[0]
	c.sent = func(m *raftpb.Message) { // the other disks stall after the vote
		if m.GetType() == raftpb.MsgApp && m.GetFrom() == l.c.set.ID {
			c.members[m.GetTo()].stalled = true
		}
	}
	old.c.transfer(l.c.set.ID)
	old.turn(c)
	c.run()
	for range 500 {
		old.readTimes(c, 1)
		c.tick(1)
	}
	if !l.c.untried() {
		t.Fatalf("want a leader that has committed nothing, got %+v", l.c.standing)
	}
	responses := 0
	c.sent = func(m *raftpb.Message) {
		if m.GetType() == raftpb.MsgReadIndexResp {
			responses++
		}
	}
	for _, m := range c.members {
		m.stalled = false
	}
	c.run()
	if responses == 0 || responses > 2*l.c.set.ElectionTicks {
		t.Errorf("the leader had kept %d requests", responses)
	}
	old.readTimes(c, 1)
	if old.round != old.c.round {
		t.Errorf("round %d of %d is confirmed", old.round, old.c.round)
	}
}
