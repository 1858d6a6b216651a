package peer

import (
	"context"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// A MsgProp with a term must be appended in that term or dropped, because its sender may repeat it in a later one. Older
// releases would forward it without the term, and etcd can panic on it. A member can be rolled back while messages are
// queued for it, so the promise belongs to a connection and is checked at each write.

// headerProposalTerm is on the stream requests of a member that honours the term of a MsgProp.
const headerProposalTerm = "X-Sluice-Proposal-Term"

// HonoursTerms reports whether a MsgProp with a term can be sent to the member now. If that is no longer so when the
// message is due, it is returned as unsent.
func (t *Transport) HonoursTerms(id uint64) bool {
	p := t.known.Load().find(id)
	return p != nil && p.streams[messages].Load().takesBound()
}

// takesBound reports whether s exists, and its reader honours the term of a MsgProp.
func (s *stream) takesBound() bool { return s != nil && s.honoursTerms }

func isBound(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgProp && m.GetTerm() != 0 }

// returnBound reports the proposals with a term as unsent, and returns the other messages. Its error is the inbox's.
func (o *outlet) returnBound(ctx context.Context, msgs []*raftpb.Message) ([]*raftpb.Message, error) {
	var bound []*raftpb.Message
	for _, m := range msgs {
		if isBound(m) {
			bound = append(bound, m)
		}
	}
	if bound == nil {
		return msgs, nil
	}
	return slices.DeleteFunc(msgs, isBound), o.p.deliver(ctx, Input{Unsent: bound})
}
