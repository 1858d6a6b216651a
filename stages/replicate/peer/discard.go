package peer

import (
	"crypto/tls"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/mailbox"
)

// discardElections is for how many election timeouts a leader that resigns sends no appends. If it still leads by then,
// its followers have not replaced it.
const discardElections = 3

// discard describes the appends that the log lanes drop.
type discard struct {
	term  uint64
	until time.Time
}

// ClearLink frees the overloaded link of a leader that resigns in term. Its unsent messages would delay everything else
// for seconds. It resets its streams, because the kernel holds some of them, and the peers dial again. The appends of
// that term are dropped for a while.
func (t *Transport) ClearLink(term uint64) {
	t.discard.Store(&discard{term: term, until: time.Now().Add(discardElections * t.cfg.ElectionTimeout)})
	for _, p := range t.known.Load().peers {
		for k := range p.streams {
			if s := p.streams[k].Load(); s != nil {
				s.reset()
				p.detach(s, mailbox.ErrClosed)
			}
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

// withoutDiscarded removes the appends that ClearLink drops. As for a full lane, Raft learns of that.
func (p *peer) withoutDiscarded(msgs []*raftpb.Message) []*raftpb.Message {
	d := p.t.discard.Load()
	if d == nil || time.Now().After(d.until) {
		return msgs
	}
	kept := slices.DeleteFunc(msgs, func(m *raftpb.Message) bool {
		return m.GetType() == raftpb.MsgApp && m.GetTerm() == d.term
	})
	if len(kept) < len(msgs) {
		p.dropped.Store(true)
	}
	return kept
}
