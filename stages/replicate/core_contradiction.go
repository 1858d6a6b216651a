package replicate

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Raft assumes that a leader has every committed entry, and acknowledges an append below the commit index unread. That
// fails once a quorum has gone back to older copies of its directories. This file handles a follower whose committed
// entries contradict its leader's log.
//
// Either side may be the stray one, because a member with a later copy can win an election. So the follower ignores
// that leader, and asks it for a read index. Only a leader that a quorum follows can respond, and the follower then
// stops. A stray leader commits nothing, and the other members elect a new one.

// ErrContradicted stops a member whose committed entries are not those of its cluster.
var ErrContradicted error = raftPanic{"this member's log contradicts the cluster's"}

// challengePrefix begins the context of such a read request. The challenged leader's term follows, and the lowest index
// that would be consistent, so the response needs no state. A response from another term is no evidence: the challenged
// leader has been replaced, and has forwarded the request to its successor.
const challengePrefix = "contradiction"

func isChallenge(m *raftpb.Message) bool {
	return bytes.HasPrefix(m.Entries[0].GetData(), []byte(challengePrefix))
}

// screen reports whether m may be stepped. It panics with ErrContradicted.
func (c *core) screen(m *raftpb.Message) bool {
	from, term := m.GetFrom(), m.GetTerm()
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgSnap, raftpb.MsgHeartbeat, raftpb.MsgTimeoutNow:
		return c.screenLeader(m)
	case raftpb.MsgPreVote, raftpb.MsgVote:
		// It would win again, until this member has the entries of a later leader.
		since, contradicted := c.contradicted[from]
		return !contradicted || c.standing.CommittedTerm >= since
	case raftpb.MsgAppResp:
		// Such a follower has entries that this leader never had. Raft would send it one snapshot after another.
		return m.GetReject() || m.GetIndex() <= c.log.last() || !c.standing.Leading || term != c.standing.Term
	case raftpb.MsgReadIndexResp:
		if isDenial(m) {
			return true
		}
		asked, challenged := bytes.CutPrefix(m.Entries[0].GetData(), []byte(challengePrefix))
		if challenged && len(asked) >= 16 && term == binary.BigEndian.Uint64(asked) {
			if m.GetIndex() < binary.BigEndian.Uint64(asked[8:]) {
				panic(ErrContradicted)
			}
			c.unconfirmedCommit = 0 // the leader may have announced it, and need this member to commit it
		}
		return !challenged
	}
	return true
}

func (c *core) screenLeader(m *raftpb.Message) bool {
	from, term := m.GetFrom(), m.GetTerm()
	if term < c.standing.Term { // a deposed leader may lack later entries
		return true
	}
	if c.contradicted[from] != term && c.contradicts(m) && term >= c.node.BasicStatus().GetTerm() {
		c.contradicted[from] = term
		c.logger.Warningf("%x ignores leader %x at term %d, whose log contradicts the entries committed up to index %d",
			c.set.ID, from, term, c.commit)
	}
	if since, contradicted := c.contradicted[from]; contradicted && since == term {
		c.challenge(from, term, math.MaxUint64)
		return false
	}
	if m.GetType() != raftpb.MsgApp || c.unconfirmedCommit == 0 {
		return true
	}
	if m.GetCommit() >= c.unconfirmedCommit {
		c.unconfirmedCommit = 0
	} else if term == c.standing.CommittedTerm {
		// A second leader of the same term has the same terms in its log, but may have committed less. The message may
		// also be from before this member's restart, or a probe without a commit index.
		c.challenge(from, term, c.unconfirmedCommit)
		return m.GetCommit() == 0
	}
	return true
}

// contradicts reports whether m gives a committed entry another term. By Raft's log matching, the last one decides.
func (c *core) contradicts(m *raftpb.Message) bool {
	index, term := m.GetIndex(), m.GetLogTerm()
	switch m.GetType() {
	case raftpb.MsgSnap:
		index, term = m.GetSnapshot().GetMetadata().GetIndex(), m.GetSnapshot().GetMetadata().GetTerm()
	case raftpb.MsgApp:
		if index < c.commit && len(m.Entries) > 0 {
			e := m.Entries[min(c.commit-index, uint64(len(m.Entries)))-1]
			index, term = e.GetIndex(), e.GetTerm()
		}
	default:
		return false
	}
	if index > c.commit {
		return false
	}
	own, err := c.log.Term(index)
	if errors.Is(err, raft.ErrCompacted) {
		return term > c.log.term // terms never fall
	}
	return err == nil && own != term
}

// challenge asks the leader for a read index, which must be at least lowest. It asks once per tick, whose time makes
// the context unique: older versions of Raft confuse equal ones.
func (c *core) challenge(leader, term, lowest uint64) {
	if c.challengedAt == c.lastTick {
		return
	}
	c.challengedAt = c.lastTick
	context := binary.BigEndian.AppendUint64([]byte(challengePrefix), term)
	context = binary.BigEndian.AppendUint64(context, lowest)
	context = binary.BigEndian.AppendUint64(context, uint64(c.lastTick)^c.set.ID)
	c.send(&raftpb.Message{
		Type: raftpb.MsgReadIndex.Enum(), From: new(c.set.ID), To: new(leader),
		Entries: []*raftpb.Entry{{Data: context}},
	})
}
