package peer

import (
	"bufio"
	"net/http"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/tests/testkit/wait"
)

func proposal(from, to, term uint64) *raftpb.Message {
	return &raftpb.Message{
		Type: raftpb.MsgProp.Enum(), From: new(from), To: new(to), Term: new(term),
		Entries: []*raftpb.Entry{{Data: []byte("request")}},
	}
}

func TestProposalKeepsItsTermBetweenCurrentMembers(t *testing.T) {
	a, b := newNode(t, 0xa), newNode(t, 0xb)
	join(a, b)
	connected(t, a, b)
	if !a.HonoursTerms(b.id) || a.HonoursTerms(0xc) {
		t.Error("only the connected member honours terms")
	}
	a.Send(b.id, list(proposal(a.id, b.id, 7)))
	if got := b.inbox.messages(t, 1)[0]; got.GetTerm() != 7 {
		t.Errorf("received %v", got)
	}
}

func TestProposalWithATermIsNeverPosted(t *testing.T) {
	n, e := newNode(t, 0xa), newEtcd(t, 0xe)
	know(n, e.member())
	bound := proposal(n.id, e.id, 7)
	n.Send(e.id, list(bound, proposal(n.id, e.id, 0)))
	n.inbox.event(t, "unsent proposal", func(in Input) bool { return len(in.Unsent) == 1 && in.Unsent[0] == bound })
	wait.For(t, "the proposal without a term", func() bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		return len(e.posted) == 1 && e.posted[0].GetTerm() == 0
	})
}

func TestQueuedProposalWithATermDoesNotReachAMemberThatWasRolledBack(t *testing.T) {
	n, e := newNode(t, 0xa), newEtcd(t, 0xe)
	know(n, e.member())
	request(t, n, http.MethodGet, "/raft/stream/message/e", nil, func(h http.Header) { h.Set(headerProposalTerm, "1") })
	wait.For(t, "the stream of the current release", func() bool { return n.HonoursTerms(e.id) })
	bound := proposal(n.id, e.id, 7) // replicate has decided by now

	older, _ := request(t, n, http.MethodGet, "/raft/stream/message/e", nil,
		func(h http.Header) { h.Set(headerSluice, "0.9.0") })
	wait.For(t, "the stream of the older release", func() bool { return !n.HonoursTerms(e.id) })
	n.Send(e.id, list(bound, msgBeat(n.id, e.id, 7)))
	n.inbox.event(t, "unsent proposal", func(in Input) bool { return len(in.Unsent) == 1 && in.Unsent[0] == bound })
	d := decoder{r: bufio.NewReader(older.Body), kind: messages}
	got, _, err := d.next()
	for err == nil && got == nil {
		got, _, err = d.next()
	}
	if err != nil || got.GetType() != raftpb.MsgHeartbeat {
		t.Errorf("the older release read %v, %v; want only the heartbeat", got, err)
	}
}
