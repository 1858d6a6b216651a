package proxy

import (
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/tests/testkit/wait"
)

func (h *hub) streams() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, list := range h.upstreams {
		n += len(list)
	}
	return n
}

func TestFeedsShareAStreamThatEndsWithTheLastOne(t *testing.T) {
	const watches = 10
	p, address := startProxy(t, startMember(t), nil)
	w := openWatch(t, address)
	for i := range watches {
		w.create(&pb.WatchCreateRequest{Key: fmt.Append(nil, i)})
	}
	if feeds, streams := p.hub.feeds(), p.hub.streams(); feeds != watches || streams != 1 {
		t.Errorf("%d feeds on %d streams, want %d on 1", feeds, streams, watches)
	}
	for id := range int64(watches) {
		w.send(cancelRequest(id))
	}
	wait.For(t, "the end of the stream", func() bool { return p.hub.streams() == 0 })
}

func TestWatcherOfTheFutureSuppressesNoOtherClientsProgress(t *testing.T) {
	member := startMember(t)
	_, address := startProxy(t, member, nil)
	now := put(t, connect(t, member), "k", "v")
	future, present := openWatch(t, address), openWatch(t, address)
	future.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: now + 1000})
	present.create(&pb.WatchCreateRequest{Key: []byte("b")})
	present.requestProgress()
	if r := present.next(); r.WatchId != noID || r.Header.Revision != now {
		t.Errorf("got %v, want progress at revision %d", r, now)
	}
}

func TestOversizedResponseEndsOnlyTheStreamsThatWantIt(t *testing.T) {
	const limit = 10_000
	member := startMember(t)
	_, address := startProxy(t, member, func(o *options) { o.requestMax, o.cluster.answerMax = limit, limit })
	c, large, small := connect(t, member), openWatch(t, address), openWatch(t, address)
	large.create(&pb.WatchCreateRequest{Key: []byte("large")})
	small.create(&pb.WatchCreateRequest{Key: []byte("small")})
	put(t, c, "large", strings.Repeat("x", limit))
	if _, err := large.Recv(); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("the stream with the large event ended with %v", err)
	}
	put(t, c, "small", "v")
	small.event()
}

// scriptedUpstream returns a stream whose member the test plays, and a function that adds a feed of the past to it.
func scriptedUpstream(t *testing.T) (*upstream, func(key string) *feed) {
	h := newHub(t.Context(), nil, "", newMeters())
	u := &upstream{
		hub: h, route: route{replay: true}, cancel: func() {}, feeds: map[*feed]struct{}{}, created: map[int64]*feed{},
	}
	h.upstreams[u.route] = []*upstream{u}
	return u, func(key string) *feed {
		w := &watcher{stream: &watchStream{hub: h}}
		h.join(w, &pb.WatchCreateRequest{Key: []byte(key), StartRevision: 2}, &pb.ResponseHeader{Revision: 10})
		return w.feed
	}
}

// etcd queues created responses and progress responses separately.
func TestProgressFromBeforeAFeedDoesNotSkipItsHistory(t *testing.T) {
	u, addFeed := scriptedUpstream(t)
	header := &pb.ResponseHeader{Revision: 10}
	respond := func(id int64, created bool) {
		u.dispatch(&response{WatchResponse: &pb.WatchResponse{Header: header, WatchId: id, Created: created}}, true)
	}
	older := addFeed("a")
	u.takeRequests(time.Now()) // its create request, and a progress request
	respond(0, true)
	newer := addFeed("b")
	u.takeRequests(time.Now())
	respond(1, true)
	respond(noID, false)
	if older.next != 11 || newer.next != 2 {
		t.Fatalf("the feeds stand at %d and %d, want 11 and 2", older.next, newer.next)
	}
	if requests, _ := u.takeRequests(time.Now()); len(requests) != 1 || requests[0] != progressRequest {
		t.Fatalf("got %v, want another progress request", requests)
	}
	respond(noID, false)
	if newer.next != 11 {
		t.Errorf("the newer feed stands at %d after its own response", newer.next)
	}
}

func TestNewFeedsAvoidAStreamThatAnswersNoProgressRequest(t *testing.T) {
	p, address := startProxy(t, startMember(t), nil)
	w := openWatch(t, address)
	w.create(&pb.WatchCreateRequest{Key: []byte("a")})
	p.hub.mu.Lock()
	p.hub.upstreams[route{}][0].unanswered = 2 * unansweredMax
	p.hub.mu.Unlock()
	w.create(&pb.WatchCreateRequest{Key: []byte("b")})
	if n := p.hub.streams(); n != 2 {
		t.Errorf("%d streams, want 2", n)
	}
}
