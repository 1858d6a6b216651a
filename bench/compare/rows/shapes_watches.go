package rows

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"sluice/bench/compare"
	"sluice/bench/load/loop"
)

// firstRevision is the revision of a new member's first change.
const firstRevision = 2

func watchShapes() []shape {
	return []shape{
		constant("watch-keys", "put beside N watchers of other keys", 500, idleWatchers(watchKey)),
		constant("watch-ranges", "put beside N watchers of other ranges", 500, idleWatchers(watchPrefix)),
		constant("watch-streams", "open N streams with a watcher each", 300, manyStreams),
		constant("watch-fan-out", "deliver an event to one of N watchers of a key", 100, fanOut),
		constant("watch-churn", "create and cancel a watcher beside N of the same key", 500, churn),
		constant("watch-progress", "request progress on a stream with N watchers", 500, progress),
		constant("watch-resume", "resume a watcher of one key, N revisions back", 1000, resumeKeys),
		constant("watch-resume-range", "the same for a prefix of 5 N keys", 1000, resumeRange),
		constant("watch-replay", "replay one of N changes of a key, with previous values", 1000, replay),
	}
}

// watcher is the request that creates one.
type watcher = *pb.WatchCreateRequest

// watchKey and watchPrefix start at revision, or at the next change if it is 0.
func watchKey(key string, revision int64) watcher {
	return &pb.WatchCreateRequest{Key: []byte(key), StartRevision: revision}
}

func watchPrefix(prefix string, revision int64) watcher {
	r := watchKey(prefix, revision)
	r.RangeEnd = []byte(clientv3.GetPrefixRangeEnd(prefix))
	return r
}

func watchNth(i int) watcher { return watchKey(nth(i), 0) }
func watchFirst(int) watcher { return watchNth(0) }
func watchAll(int) watcher   { return watchPrefix(shapePrefix, 0) }

// watchStream is a watch stream without the client library's goroutines for each watcher. One goroutine uses it.
type watchStream struct {
	t      *compare.Trial
	stream pb.Watch_WatchClient
	events int // received and not yet awaited
}

// watchers opens a stream that ends with the trial, and creates n watchers, each after the previous one is confirmed.
func (s *session) watchers(n int, request func(i int) watcher) *watchStream {
	stream, err := pb.NewWatchClient(s.ActiveConnection()).Watch(s.t, grpc.MaxCallRecvMsgSize(1<<30))
	s.t.Check(err)
	w := &watchStream{t: s.t, stream: stream}
	for i := range n {
		w.create(request(i))
	}
	return w
}

func (w *watchStream) receive() *pb.WatchResponse {
	resp, err := w.stream.Recv()
	w.t.Check(err)
	w.t.Require(resp.CancelReason == "" && resp.CompactRevision == 0, "a watch ended unexpectedly: %v", resp)
	w.events += len(resp.Events)
	return resp
}

// call sends a request and returns the next response without events.
func (w *watchStream) call(r *pb.WatchRequest) *pb.WatchResponse {
	w.t.Check(w.stream.Send(r))
	for {
		if resp := w.receive(); len(resp.Events) == 0 {
			return resp
		}
	}
}

func (w *watchStream) create(r watcher) (id int64) {
	resp := w.call(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}})
	w.t.Require(resp.Created, "a watch was not created")
	return resp.WatchId
}

// awaitEvents waits for n more events, and returns n.
func (w *watchStream) awaitEvents(n int) int {
	for w.events < n {
		w.receive()
	}
	w.events -= n
	return n
}

func idleWatchers(watch func(string, int64) watcher) func(*session, int) {
	return func(s *session, n int) {
		s.watchers(n, func(i int) watcher { return watch(nth(2*i), 0) })
		s.repeat(shapeClients, func(i int) { s.write(2*loop.Scatter(i, n) + 1) })
	}
}

func manyStreams(s *session, n int) {
	s.measureAll(shapeClients, n, 1, func(i int) { s.watchers(1, func(int) watcher { return watchNth(i) }) })
}

func fanOut(s *session, n int) {
	w := s.watchers(n, watchFirst)
	s.measureAll(1, s.scale(30_000)/n+1, n, func(int) {
		s.write(0)
		w.awaitEvents(n)
	})
}

func churn(s *session, n int) {
	w := s.watchers(n, watchFirst)
	s.repeat(1, func(int) {
		cancel := &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: w.create(watchNth(0))}}
		s.t.Require(w.call(&pb.WatchRequest{RequestUnion: cancel}).Canceled, "a watch was not canceled")
	})
}

func progress(s *session, n int) {
	w := s.watchers(n, watchNth)
	request := &pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
	}
	s.repeat(1, func(int) { expect(s.t, "the ID of the progress notification", w.call(request).WatchId, -1) })
}

// catchUp measures n watchers that start one after the other, until they have received so many old events in all.
func (s *session) catchUp(n, events int, request func(i int) watcher) {
	s.measure(func() int { return s.watchers(n, request).awaitEvents(events) })
}

// resume measures watchers that receive one old event each.
func (s *session) resume(request func(i int) watcher) {
	s.catchUp(s.scale(1500), s.scale(1500), request)
}

func resumeKeys(s *session, n int) {
	s.t.Parallel(4*shapeClients, n, s.write)
	s.resume(func(i int) watcher { return watchKey(nth(loop.Scatter(i, n)), firstRevision) })
}

func resumeRange(s *session, n int) {
	s.fill(5 * n)
	changed := s.put(nth(n), smallValue)
	s.t.Parallel(4*shapeClients, n, func(i int) { s.put(fmt.Sprint("/other/", i), smallValue) })
	s.resume(func(int) watcher { return watchPrefix(shapePrefix, changed) })
}

func replay(s *session, n int) {
	s.t.Parallel(4*shapeClients, n, s.writeFirst)
	request := watchKey(nth(0), firstRevision)
	request.PrevKv = true
	s.catchUp(1, n, func(int) watcher { return request })
}
