package peer

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/tests/testkit/wait"
)

// silentPeer is an etcd member that responds to no POST until the test ends.
type silentPeer struct {
	*etcd
	posts chan context.Context // of each request, which ends if the sender cancels it
}

func newSilentPeer(t *testing.T, n *node) silentPeer {
	e := silentPeer{newEtcd(t, 0xe), make(chan context.Context, 8)}
	e.post = func(_ http.ResponseWriter, r *http.Request, _ []byte) {
		e.posts <- r.Context()
		<-r.Context().Done()
	}
	know(n, e.member())
	return e
}

// strand sends m, and waits until it has arrived in a request.
func (e silentPeer) strand(t *testing.T, n *node, m *raftpb.Message) context.Context {
	t.Helper()
	n.Send(0xe, list(m))
	wait.For(t, "a request", func() bool { return len(e.posts) > 0 })
	return <-e.posts
}

// expectOnNewStream sends m, connects a stream as the member 0xe, reads m from it, and disconnects it.
func expectOnNewStream(t *testing.T, n *node, m *raftpb.Message) {
	t.Helper()
	n.Send(0xe, list(m))
	stream, _ := request(t, n, http.MethodGet, "/raft/stream/message/e", nil, nil)
	d := decoder{r: bufio.NewReader(stream.Body), kind: messages}
	got, _, err := d.next()
	for err == nil && got == nil { // a link heartbeat
		got, _, err = d.next()
	}
	if err != nil || !sameToReaders(got, m) {
		t.Fatalf("the stream has %v, %v, want %v", got, err, m)
	}
	_ = stream.Body.Close()
	wait.For(t, "the end of the stream", func() bool { return n.Status()[0].Writing == 0 })
}

// A request that was sent while the peer was down can stay unanswered long after the peer has returned.
func TestUnansweredRequestDoesNotDelayANewStream(t *testing.T) {
	for name, message := range map[string]func(n uint64) *raftpb.Message{
		"heartbeats": func(n uint64) *raftpb.Message { return msgBeat(0xa, 0xe, n) },
		"appends":    func(n uint64) *raftpb.Message { return msgApp(0xa, 0xe, 1, n, n, "entry") },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, 0xa, longTimeouts)
			newSilentPeer(t, n).strand(t, n, message(1))
			expectOnNewStream(t, n, message(2))
		})
	}
}

// An overtaken request may only be slow, and cancelling it would leave its proposals without an outcome.
func TestOnlyTheLatestOvertakenRequestGoesOn(t *testing.T) {
	n := newNode(t, 0xa, longTimeouts)
	e := newSilentPeer(t, n)
	first := e.strand(t, n, msgProp(0xa, 0xe, "first"))
	expectOnNewStream(t, n, msgBeat(0xa, 0xe, 1))
	second := e.strand(t, n, msgProp(0xa, 0xe, "second"))
	if first.Err() != nil {
		t.Fatal("the first request was cancelled before another one was overtaken")
	}
	expectOnNewStream(t, n, msgBeat(0xa, 0xe, 2))
	wait.For(t, "the end of the first request", func() bool { return first.Err() != nil })
	if second.Err() != nil {
		t.Fatal("the second request was cancelled")
	}
}

func TestProposalOfAnOvertakenRequestIsReturnedIfItWasNeverSent(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0") // never accepts, so a TLS handshake gets no response
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	n := newNode(t, 0xa, longTimeouts, func(c *Config, _ *httptest.Server) { c.TLS = &tls.Config{} })
	know(n, Member{ID: 0xe, URLs: []string{"https://" + listener.Addr().String()}})

	proposal := msgProp(0xa, 0xe, "unsent")
	n.Send(0xe, list(proposal))
	lane := n.known.Load().peers[0xe].lanes[messages]
	wait.For(t, "the request", func() bool { return lane.box.Backlog() == 0 })
	expectOnNewStream(t, n, msgBeat(0xa, 0xe, 1))
	_ = listener.Close() // resets the connection
	got := n.inbox.event(t, "the proposal", func(in Input) bool { return len(in.Unsent) > 0 })
	if len(got.Unsent) != 1 || !sameToReaders(got.Unsent[0], proposal) {
		t.Errorf("got %v, want %v", got.Unsent, proposal)
	}
}
