package proxy

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/mailbox"
)

// A client's progress request is passed to the upstream of each watcher on its stream, and answered when all have
// reported. An upstream's response holds for all its feeds, but reaches only the clients that have asked. The hub
// numbers its own requests, so that the response to an earlier one is not taken for the present.

const (
	// progressInterval is how often an idle upstream asks for progress. Otherwise its feeds would resume after a lost
	// connection from a revision that may be compacted.
	progressInterval = time.Minute
	// progressRetry is the delay before a request is repeated, at most progressRetriesMax times. A member ignores
	// requests while it is behind a feed, and etcd also while a watcher catches up.
	progressRetry      = 200 * time.Millisecond
	progressRetriesMax = 25
)

var progressRequest = &pb.WatchRequest{
	RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
}

// polling is the state of an upstream's progress requests.
type polling struct {
	due        time.Time // of the next request
	retries    int       // that are left
	round      uint64    // number of the first request since the last response; 0 for none
	unanswered int       // requests less responses, including the requests that the member has ignored
}

// wantProgress makes the feed's upstream send a progress request: at once, unless a response is awaited.
func (f *feed) wantProgress() {
	switch u := f.upstream; {
	case u == nil: // begun asks again
	case u.round == 0:
		u.pollBy(time.Now())
	default:
		u.pollSoon()
	}
}

func (u *upstream) pollSoon() { u.pollBy(time.Now().Add(progressRetry)) }

func (u *upstream) pollBy(due time.Time) {
	u.retries = progressRetriesMax
	if due.Before(u.due) {
		u.due = due
		u.signal()
	}
}

// beginRound notes that a progress request is sent.
func (u *upstream) beginRound(now time.Time) {
	u.hub.round++
	u.unanswered++
	if u.round == 0 {
		u.round = u.hub.round
	}
	u.due = now.Add(progressInterval)
	if u.retries > 0 {
		u.due = now.Add(progressRetry)
		u.retries--
	}
}

// progress handles the response to a progress request.
//
// It says nothing about a feed that the member created after making it, and etcd may send the created response first.
// Such a response is to a request from before the feed, and has no later revision than the created response.
func (u *upstream) progress(header *pb.ResponseHeader) {
	round, revision := u.round, header.GetRevision()
	u.polling = polling{due: time.Now().Add(progressInterval), unanswered: max(u.unanswered-1, 0)}
	for f := range u.feeds {
		doubtful := f.doubtful > 0 && f.next <= revision && revision <= f.present
		f.doubtful = max(f.doubtful-1, 0)
		switch {
		case f.id == noID || revision+1 < f.next:
			u.pollSoon()
		case doubtful:
			f.wantProgress()
		default:
			f.answer(header, round)
		}
	}
}

// advance records that no event up to revision is still to come.
func (f *feed) advance(revision int64) {
	f.next = max(f.next, revision+1)
	f.live = f.next == revision+1
}

// answer passes the response to the request numbered round to the watchers whose clients await it.
func (f *feed) answer(header *pb.ResponseHeader, round uint64) {
	f.advance(header.Revision)
	for w := range f.watchers {
		switch wanted, asked := w.stream.asked[w]; {
		case !asked:
		case wanted > round:
			f.wantProgress()
		case w.requested > header.Revision: // a member is silent while a watcher waits for a future revision
			w.stream.asked = nil
		case w.start > f.next: // it came from a feed that was ahead of this one
			f.upstream.pollSoon()
		default:
			w.stream.answered(w, header)
		}
	}
	f.hub.merge(f)
}

// periodic passes a periodic notification to the watchers that want it and have reached their start.
func (f *feed) periodic(header *pb.ResponseHeader) {
	revision := header.GetRevision()
	f.advance(revision)
	for w := range f.watchers {
		if w.progress && w.requested <= revision && w.start <= revision+1 {
			w.notify(header)
		}
	}
	f.hub.merge(f)
}

// notify queues a progress notification for w alone. It reports whether there was room.
func (w *watcher) notify(header *pb.ResponseHeader) bool {
	w.seen = max(w.seen, header.Revision)
	d := delivery{to: w, response: &pb.WatchResponse{Header: header, WatchId: w.id}}
	return w.stream.out.Sender(mailbox.Refuse).Send(w.stream.ctx, d) == nil
}

// askProgress starts a progress request. Watchers that the cluster has cancelled do not count.
func (s *watchStream) askProgress() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if s.asked != nil { // starting again could starve a client that asks often
		s.askAgain = true
		for w := range s.asked {
			if w.feed != nil {
				w.feed.wantProgress()
			}
		}
		return
	}
	s.beginProgress()
}

func (s *watchStream) beginProgress() {
	s.asked, s.reached, s.askAgain = make(map[*watcher]uint64), nil, false
	for _, w := range s.watchers {
		if !w.ended {
			s.askFor(w)
		}
	}
	s.settle()
}

// askFor makes the pending request wait for the next round of the feed of w. A paused watcher must resume first.
func (s *watchStream) askFor(w *watcher) {
	s.asked[w] = s.hub.round + 1
	if w.feed != nil {
		w.feed.wantProgress()
	}
}

// answered records that w has had all events up to the revision of h.
func (s *watchStream) answered(w *watcher, h *pb.ResponseHeader) {
	delete(s.asked, w)
	w.seen = max(w.seen, h.Revision)
	if s.reached == nil || h.Revision < s.reached.Revision {
		s.reached = h
	}
	s.settle()
}

// settle responds to the client once all feeds have reported.
func (s *watchStream) settle() {
	if s.asked == nil || len(s.asked) > 0 {
		return
	}
	s.asked = nil
	switch {
	case s.reached != nil && !s.sendProgress():
		s.progressDeferred.Store(true)
	case s.askAgain:
		s.beginProgress()
	}
}

// sendProgress queues the response to a progress request, and reports whether there was room.
//
// One response for the whole stream is possible only if no watcher has been sent a later revision, because clients
// resume from the last revision they saw and would get events twice. Otherwise each watcher gets its own.
func (s *watchStream) sendProgress() bool {
	together := true
	for _, w := range s.watchers {
		together = together && (w.ended || w.seen <= s.reached.Revision)
	}
	if together {
		all := delivery{response: &pb.WatchResponse{Header: s.reached, WatchId: noID}}
		return s.out.Sender(mailbox.Refuse).Send(s.ctx, all) == nil
	}
	for _, w := range s.watchers {
		header := proto.CloneOf(s.reached)
		header.Revision = w.seen
		if w.active() && !w.notify(header) {
			return false
		}
	}
	return true
}
