package peer

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tests/testkit/wait"
)

func response(kind raftpb.MessageType, term, index uint64) *raftpb.Message {
	return &raftpb.Message{Type: kind.Enum(), From: new(uint64(0xa)), To: new(uint64(0xb)), Term: &term, Index: &index}
}

// postCounter counts the posted requests, and holds up the first one until open is called.
type postCounter struct {
	posts atomic.Int64
	gate  chan struct{}
	open  func()
}

func newPostCounter(t *testing.T) *postCounter {
	c := &postCounter{gate: make(chan struct{})}
	c.open = sync.OnceFunc(func() { close(c.gate) })
	context.AfterFunc(t.Context(), c.open)
	return c
}

func (c *postCounter) pass() {
	c.posts.Add(1)
	<-c.gate
}

// queueBehind sends first, and the other messages one by one while its request is held up.
func (c *postCounter) queueBehind(t *testing.T, n *node, first *raftpb.Message, others []*raftpb.Message) {
	t.Helper()
	n.Send(0xb, list(first))
	wait.For(t, "the first request", func() bool { return c.posts.Load() == 1 })
	for _, m := range others {
		if refused := n.Send(0xb, list(m)); len(refused) > 0 {
			t.Fatalf("refused %v", m)
		}
	}
	c.open()
}

// longTimeouts keeps a busy machine from ending a request that a test holds up.
func longTimeouts(c *Config, _ *httptest.Server) { c.ReadTimeout, c.WriteTimeout = patience, patience }

// busyFollower returns what a follower sends for n appends and read rounds, with a proposal after every tenth.
func busyFollower(n uint64) (msgs []*raftpb.Message) {
	for i := range n {
		beat := response(raftpb.MsgHeartbeatResp, 2, 0)
		beat.Context = fmt.Appendf(nil, "%08d", i+1)
		msgs = append(msgs, response(raftpb.MsgAppResp, 2, i+1), beat)
		if i%10 == 9 {
			msgs = append(msgs, msgProp(0xa, 0xb, fmt.Sprint(i/10)))
		}
	}
	return msgs
}

func TestMemberThatIsNotDialledPostsItsBacklogToSluiceAtOnce(t *testing.T) {
	counter := newPostCounter(t)
	a := newNode(t, 0xa, longTimeouts)
	b := newNode(t, 0xb, func(_ *Config, s *httptest.Server) {
		inner := s.Config.Handler
		s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/raft" {
				counter.pass()
			}
			inner.ServeHTTP(w, r)
		})
	})
	know(a, b.member())
	backlog := busyFollower(1000)
	counter.queueBehind(t, a, msgBeat(0xa, 0xb, 1), backlog)
	for i, m := range b.inbox.messages(t, 1+len(backlog))[1:] {
		if !sameToReaders(m, backlog[i]) {
			t.Fatalf("message %d is %v, want %v", i, m, backlog[i])
		}
	}
	if posts := counter.posts.Load(); posts != 2 {
		t.Errorf("%d requests, want 2", posts)
	}
}

// undialledByEtcd returns a node whose peer 0xb takes one message per request, and the inbox of that peer.
func undialledByEtcd(t *testing.T, counter *postCounter, opts ...option) (*node, *inbox) {
	a, e, posted := newNode(t, 0xa, opts...), newEtcd(t, 0xb), newInbox()
	e.post = func(w http.ResponseWriter, r *http.Request, body []byte) {
		counter.pass()
		m, err := wire.DecodeMessage(body)
		if err == nil {
			err = posted.Receive(r.Context(), Input{Messages: list(m)})
		}
		if err != nil {
			t.Error(err)
		}
		w.WriteHeader(http.StatusNoContent)
	}
	know(a, e.member())
	return a, posted
}

func summary(m *raftpb.Message) string {
	var datas []string
	for _, e := range m.GetEntries() {
		datas = append(datas, string(e.GetData()))
	}
	return fmt.Sprintf("%v term %d index %d commit %d reject %t context %q %s", m.GetType(), m.GetTerm(), m.GetIndex(),
		m.GetCommit(), m.GetReject(), m.GetContext(), strings.Join(datas, ","))
}

func TestMemberThatIsNotDialledPostsOnlyWhatMattersToEtcd(t *testing.T) {
	beat, rejection := response(raftpb.MsgHeartbeatResp, 2, 0), response(raftpb.MsgAppResp, 2, 50)
	beat.Context, rejection.Reject = []byte("00000030"), new(true)
	change := msgProp(0xa, 0xb, "change")
	change.Entries[0].Type = raftpb.EntryConfChange.Enum()
	vote, large := response(raftpb.MsgVoteResp, 3, 0), strings.Repeat("x", writeMax)
	for name, c := range map[string]struct{ sent, want []*raftpb.Message }{
		"responses": {
			append(busyFollower(30), response(raftpb.MsgAppResp, 2, 7), rejection, vote, vote,
				response(raftpb.MsgAppResp, 3, 4)),
			list(response(raftpb.MsgAppResp, 2, 30), beat, msgProp(0xa, 0xb, "0", "1", "2"), rejection, vote, vote,
				response(raftpb.MsgAppResp, 3, 4)),
		},
		"proposals": {
			list(msgProp(0xa, 0xb, "1"), change, msgProp(0xa, 0xb, "2"), msgProp(0xa, 0xb, "3"), msgProp(0xc, 0xb, "4"),
				msgProp(0xc, 0xb, large)),
			list(msgProp(0xa, 0xb, "1"), change, msgProp(0xa, 0xb, "2", "3"), msgProp(0xc, 0xb, "4"),
				msgProp(0xc, 0xb, large)),
		},
		"appends": {
			list(msgApp(0xa, 0xb, 2, 5, 4, "6"), msgApp(0xa, 0xb, 2, 6, 5, "7", "8"), msgApp(0xa, 0xb, 2, 8, 8),
				msgApp(0xa, 0xb, 2, 9, 8, "10"), msgApp(0xa, 0xb, 3, 10, 8, "11")),
			list(msgApp(0xa, 0xb, 2, 5, 8, "6", "7", "8"), msgApp(0xa, 0xb, 2, 9, 8, "10"),
				msgApp(0xa, 0xb, 3, 10, 8, "11")),
		},
	} {
		t.Run(name, func(t *testing.T) {
			counter := newPostCounter(t)
			a, posted := undialledByEtcd(t, counter, longTimeouts)
			counter.queueBehind(t, a, c.sent[0], c.sent)
			for i, m := range posted.messages(t, 1+len(c.want))[1:] {
				if got, want := summary(m), summary(c.want[i]); got != want {
					t.Fatalf("message %d is %.200s, want %.200s", i, got, want)
				}
			}
		})
	}
}

func TestMalformedBatchIsRejectedWhole(t *testing.T) {
	n := newNode(t, 0xa)
	beats := func(count int) []byte {
		body, _ := encodePost(slices.Repeat(list(msgBeat(0xe, 0xa, 1)), count))
		return body
	}
	for name, body := range map[string][]byte{
		"empty": {}, "cut short": beats(2)[:len(beats(2))-1], "trailing byte": append(beats(2), 0),
		"too many": beats(joinedMax + 1),
	} {
		asBatch := func(h http.Header) { h.Set("Content-Type", batchType) }
		resp, _ := request(t, n, http.MethodPost, "/raft", body, asBatch)
		if resp.StatusCode != http.StatusBadRequest {
			t.Errorf("%s: %s", name, resp.Status)
		}
	}
	if got := received(n.inbox.await(t, "", func([]Input) bool { return true })); len(got) > 0 {
		t.Errorf("%d messages were delivered", len(got))
	}
}

func TestBacklogThatRequestsCannotClearInTimeIsGivenUp(t *testing.T) {
	a := newNode(t, 0xa, func(c *Config, _ *httptest.Server) { c.WriteTimeout = 50 * time.Millisecond })
	e := newEtcd(t, 0xb)
	e.post = func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		time.Sleep(10 * time.Millisecond)
		w.WriteHeader(http.StatusNoContent)
	}
	know(a, e.member())
	var backlog []*raftpb.Message
	for i := range uint64(4000) {
		backlog = append(backlog, response(raftpb.MsgReadIndexResp, 2, i))
	}
	a.Send(0xb, append(backlog, msgProp(0xa, 0xb, "last")))
	a.inbox.event(t, "unsent proposal", func(in Input) bool { return len(in.Unsent) == 1 })
}
