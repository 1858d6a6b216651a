package replicate

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// With asynchronous storage writes, raft delays only its responses (MsgAppResp, MsgVoteResp, MsgPreVoteResp) until the
// log is durable. This file adds the two rules that it leaves to the application. doc.go lists all of them.

// deferVoteRequests moves a Ready's MsgVotes behind the write of the candidate's term and vote. Otherwise the candidate
// could win with the other members' votes alone, crash, and win the same term again with different entries.
func deferVoteRequests(msgs []*raftpb.Message) []*raftpb.Message {
	isVote := func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgVote }
	if !slices.ContainsFunc(msgs, isVote) {
		return msgs
	}
	write := slices.IndexFunc(msgs, func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgStorageAppend })
	if write < 0 {
		panic("replicate: vote request without a new hard state")
	}
	for _, m := range msgs {
		if isVote(m) {
			msgs[write].Responses = append(msgs[write].Responses, m)
		}
	}
	return slices.DeleteFunc(msgs, isVote)
}

// electionWaitsForDisk reports whether this member has no leader and is storing a vote or entries. Its votes and
// pre-votes leave only after those writes, so the election timer pauses meanwhile.
func (c *core) electionWaitsForDisk() bool {
	return c.standing.Leader == 0 && (c.appendBytes > 0 ||
		slices.ContainsFunc(c.inFlight, func(w write) bool { return w.votes }) ||
		slices.ContainsFunc(c.appends, func(p pendingAppend) bool { return p.votes }))
}

// confGate hides a committed membership change from apply and from peers until a commit index that covers it is synced.
//
// A member can normally relearn a lost commit index. That takes a quorum of the configuration it restarts with, and
// after a membership change such a quorum may no longer exist.
type confGate struct {
	pending []uint64          // ascending indexes of the membership changes above the synced commit index
	resend  []*raftpb.Message // per peer, an empty MsgApp with the commit index that was withheld
}

// append tracks the membership changes among entries, which replace the log from their first index on.
func (g *confGate) append(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		return
	}
	g.truncate(entries[0].GetIndex() - 1)
	for _, e := range entries {
		if e.GetType() == raftpb.EntryConfChange {
			g.pending = append(g.pending, e.GetIndex())
		}
	}
}

// truncate forgets the changes above last.
func (g *confGate) truncate(last uint64) {
	g.pending = slices.DeleteFunc(g.pending, func(index uint64) bool { return index > last })
}

// hides reports whether the log up to index contains a change whose commit is not durable.
func (g *confGate) hides(index uint64) bool { return len(g.pending) > 0 && g.pending[0] <= index }

// visible returns the highest index up to commit that is not hidden.
func (g *confGate) visible(commit uint64) uint64 {
	if g.hides(commit) {
		return g.pending[0] - 1
	}
	return commit
}

// holds reports whether w must not be applied yet.
func (g *confGate) holds(w pendingWork) bool {
	n := len(w.batch.Entries)
	return n > 0 && g.hides(w.batch.Entries[n-1].GetIndex())
}

// capCommit lowers the commit index of an outgoing message to just below the first hidden change. The message itself
// is not delayed, so a leader with a stalled disk can still send heartbeats and transfer leadership.
func (g *confGate) capCommit(m *raftpb.Message) {
	if !g.hides(m.GetCommit()) {
		return
	}
	if m.GetType() == raftpb.MsgApp {
		notice := &raftpb.Message{
			Type: m.Type, From: m.From, To: m.To, Term: m.Term, Index: m.Index, LogTerm: m.LogTerm, Commit: m.Commit,
		}
		if n := len(m.Entries); n > 0 {
			notice.Index, notice.LogTerm = m.Entries[n-1].Index, m.Entries[n-1].Term
		}
		g.resend = slices.DeleteFunc(g.resend, func(old *raftpb.Message) bool { return old.GetTo() == m.GetTo() })
		g.resend = append(g.resend, notice)
	}
	m.Commit = new(g.visible(m.GetCommit()))
}

// synced records that commit is durable and returns the messages that announce it.
func (g *confGate) synced(commit uint64) (resend []*raftpb.Message) {
	if !g.hides(commit) {
		return nil
	}
	g.pending = slices.DeleteFunc(g.pending, func(index uint64) bool { return index <= commit })
	resend, g.resend = g.resend, nil
	return resend
}

// write is an Append that persist has not acknowledged.
type write struct {
	bytes  int64
	last   uint64 // the log is synced up to here once acknowledged; 0 without entries or a snapshot
	term   uint64 // durable once acknowledged; 0 without a hard state
	commit uint64 // durable once acknowledged; 0 unless the Append asked for a sync
	votes  bool   // has a new term or vote
	began  int    // in ticks

	responses int // its part of core.unsentResponses
}

func (p *pendingAppend) write(now int) write {
	w := write{bytes: p.bytes, last: p.last, term: p.HardState.GetTerm(), votes: p.votes, began: now}
	w.responses = p.responses
	if p.Sync {
		w.commit = p.HardState.GetCommit()
	}
	return w
}
