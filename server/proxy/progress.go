package proxy

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/mailbox"
)

// A client's progress request is passed to the feed of each watcher on its stream, and answered when all feeds have
// reported. Feeds number their upstream requests, so that the response to an earlier one is not taken for the present.

const (
	// progressInterval is how often an idle feed asks for progress. Otherwise it would resume after a lost connection
	// from a revision that may be compacted.
	progressInterval = time.Minute
	// progressRetry is the delay before a request is repeated, at most progressRetriesMax times. A member ignores
	// requests while it is behind the feed, and etcd also while a watcher catches up.
	progressRetry      = 200 * time.Millisecond
	progressRetriesMax = 25
)

// wantProgress makes the feed send a progress request soon.
func (f *feed) wantProgress() {
	select {
	case f.ask <- struct{}{}:
	default: // one is already due
	}
}

// requestProgress sends the feed's progress requests until up ends. The first one lets a feed that has caught up with
// history merge with others.
func (f *feed) requestProgress(up pb.Watch_WatchClient) {
	timer := time.NewTimer(progressRetry)
	defer timer.Stop()
	request := &pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
	}
	for retries, idle := 0, true; ; {
		select {
		case <-f.ask:
			retries, idle = progressRetriesMax, false
		case <-timer.C:
			if !idle && (retries == 0 || !f.awaited()) {
				idle = true
				timer.Reset(progressInterval)
				continue
			}
			retries--
		case <-up.Context().Done():
			return
		}
		f.beginRound()
		if up.Send(request) != nil {
			return
		}
		if idle {
			timer.Reset(progressInterval)
		} else {
			timer.Reset(progressRetry)
		}
	}
}

// awaited reports whether a client's request depends on f.
func (f *feed) awaited() bool {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	for w := range f.watchers {
		if _, ok := w.stream.asked[w]; ok {
			return true
		}
	}
	return false
}

func (f *feed) beginRound() {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	f.round++
	if f.unanswered == 0 {
		f.unanswered = f.round
	}
}

// progress records that no event up to the revision of r is still to come, and tells the watchers. r is either a
// periodic notification or the response to a request.
func (f *feed) progress(r *pb.WatchResponse) {
	revision, periodic := r.Header.Revision, r.WatchId >= 0
	f.next = max(f.next, revision+1)
	f.live = f.next == revision+1
	round := f.unanswered
	if !periodic {
		f.unanswered = 0
	}
	for w := range f.watchers {
		wanted, asked := w.stream.asked[w]
		switch {
		case w.requested > revision: // a member is silent while a watcher waits for a future revision
			if asked && !periodic && wanted <= round {
				w.stream.asked = nil
			}
		case w.start > revision+1: // it came from a feed that was ahead of this one
		case periodic && w.progress:
			w.notify(r.Header)
		case periodic || !asked:
		case wanted <= round:
			w.stream.answered(w, r.Header)
		default:
			f.wantProgress()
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

// askFor makes the pending request wait for the next round of the feed of w.
func (s *watchStream) askFor(w *watcher) {
	s.asked[w] = 0
	if w.feed != nil {
		s.asked[w] = w.feed.round + 1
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
		if w.feed != nil && w.feed.waits {
			return false // its events must go first
		}
		together = together && (w.ended || w.seen <= s.reached.Revision)
	}
	if together {
		all := delivery{response: &pb.WatchResponse{Header: s.reached, WatchId: -1}}
		return s.out.Sender(mailbox.Refuse).Send(s.ctx, all) == nil
	}
	for _, w := range s.watchers {
		header := proto.CloneOf(s.reached)
		header.Revision = w.seen
		if w.feed != nil && !w.notify(header) {
			return false
		}
	}
	return true
}
