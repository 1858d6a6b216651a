package peer

import (
	"crypto/tls"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/mailbox"
)

// DiscardAppends drops the unsent appends up to term, which this member no longer leads. On an overloaded link, they
// would delay everything else for seconds. The kernel holds some of them, so the log streams are reset, and the peers
// dial them again.
func (t *Transport) DiscardAppends(term uint64) {
	t.discardedTerm.Store(term)
	for _, p := range t.known.Load().peers {
		if s := p.streams[app].Load(); s != nil {
			s.reset()
			p.detach(s, mailbox.ErrClosed)
		}
	}
}

// reset closes the socket without sending what it holds. After an error, the stream is only closed as usual.
func (s *stream) reset() {
	conn := s.conn
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if tcp, ok := conn.(interface{ SetLinger(seconds int) error }); ok && tcp.SetLinger(0) == nil {
		_ = conn.Close()
	}
}

// withoutDiscarded removes the messages that DiscardAppends has dropped.
func (t *Transport) withoutDiscarded(msgs []*raftpb.Message) []*raftpb.Message {
	term := t.discardedTerm.Load()
	if term == 0 {
		return msgs
	}
	return slices.DeleteFunc(msgs, func(m *raftpb.Message) bool {
		return m.GetType() == raftpb.MsgApp && m.GetTerm() <= term
	})
}
