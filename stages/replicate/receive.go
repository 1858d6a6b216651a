package replicate

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// peer steps one batch from the peers' side.
func (c *core) peer(in PeerInput) {
	for _, m := range in.Messages {
		c.receive(m)
	}
	c.unsent(in.Unsent)
	if in.Unreachable != 0 {
		c.unreachable(in.Unreachable)
	}
	if in.Gone != 0 {
		c.gone(in.Gone)
	}
	if in.Snapshot != 0 {
		c.snapshotStatus(in.To, in.Snapshot)
	}
}

func (c *core) receive(m *raftpb.Message) {
	if !admissible(m) || m.GetTo() != c.set.ID || c.fromResigned(m) || !c.screen(m) {
		return
	}
	if isDenial(m) {
		c.denied(m)
		return
	}
	if c.standing.Leading && c.within(m.GetFrom()) {
		c.noteResponse(m)
		if c.ticks-c.heardAt[m.GetFrom()] > c.set.ElectionTicks {
			c.doubt(m.GetFrom())
		}
		c.heardAt[m.GetFrom()] = c.ticks
		c.out.acked = c.trails.hear(m, c.standing.Term, c.out.acked)
	}
	c.leaderStream.hear(m.GetFrom())
	c.trails.hearLeader(m, c.log.last())
	switch m.GetType() {
	case raftpb.MsgApp:
		c.throttle.noteAppend(m)
		c.pacing.noteAppend(m)
		if c.dropsAppend(m) {
			c.out.dropped++
			return
		}
		c.asked = c.asked || len(m.GetEntries()) > 0 || m.GetIndex() != c.promised.index
		c.detach(m)
		m = c.skipCommitted(m)
	case raftpb.MsgAppResp:
		c.withholdDeparture(m)
		c.noteAppendResponse(m)
	case raftpb.MsgHeartbeatResp:
		c.stepHeartbeatResponse(m)
		return
	case raftpb.MsgPreVote, raftpb.MsgPreVoteResp:
		c.notePreVote(m)
	case raftpb.MsgTimeoutNow:
		c.noteTransfer(m)
	case raftpb.MsgVote:
		c.noteTransfer(m)
		c.noteRival(m)
		c.rejectOutdatedVote(m)
	case raftpb.MsgVoteResp:
		c.noteVote(m, m.GetFrom())
		c.stepVoteResponse(m)
		return
	case raftpb.MsgProp:
		h := c.newHeld(m.GetEntries(), m.GetFrom())
		h.term = m.GetTerm()
		if !c.delaysForwarded(0) || !c.hold(h) {
			c.submit(h)
		}
		return
	case raftpb.MsgReadIndex:
		c.receiveRead(m)
		return
	case raftpb.MsgReadIndexResp:
		if m.GetCommit() != 0 {
			c.holdIndex(m)
			return
		}
	case raftpb.MsgHeartbeat:
		if c.hearHeartbeat(m) {
			return
		}
	}
	_ = c.node.Step(m) // refused: a response of nobody that raft knows
}

// unsent takes back messages that certainly did not leave.
func (c *core) unsent(msgs []*raftpb.Message) {
	for _, m := range msgs {
		switch m.GetType() {
		case raftpb.MsgProp:
			if entries := c.reclaim(m); len(entries) > 0 && !c.holdUnsent(entries, m.GetFrom()) {
				c.refuse(entries, NoLeader)
			}
		case raftpb.MsgApp:
			c.unreachable(m.GetTo())
		case raftpb.MsgSnap:
			c.snapshotStatus(m.GetTo(), SnapshotFailed)
		}
	}
}

// admissible says whether a message from the network is one that raft can be trusted with: what a broken
// or lying peer could send must not stop this member.
func admissible(m *raftpb.Message) bool {
	t := m.GetType()
	if m.GetFrom() == raft.None || raft.IsLocalMsgTarget(m.GetFrom()) ||
		raft.IsLocalMsg(t) || t == raftpb.MsgForgetLeader {
		return false
	}
	switch t {
	case raftpb.MsgProp:
		return len(m.GetEntries()) > 0 && proposable(m.GetEntries())
	case raftpb.MsgReadIndex, raftpb.MsgReadIndexResp:
		return isDenial(m) || len(m.GetEntries()) == 1 && m.GetEntries()[0] != nil
	case raftpb.MsgHeartbeatResp:
		return len(m.GetContext()) == 0 || len(m.GetContext()) == 8
	case raftpb.MsgApp:
		for i, e := range m.GetEntries() {
			if e.GetIndex() != m.GetIndex()+1+uint64(i) || e.GetTerm() > m.GetTerm() {
				return false
			}
		}
	}
	return true
}

func proposable(entries []*raftpb.Entry) bool {
	for _, e := range entries {
		switch e.GetType() {
		case raftpb.EntryNormal:
		case raftpb.EntryConfChange:
			if len(entries) > 1 || proto.Unmarshal(e.GetData(), &raftpb.ConfChange{}) != nil { // see changesConf
				return false
			}
		default:
			return false // EntryConfChangeV2 is never written: contract/disk-and-peer.md 8.3
		}
	}
	return true
}
