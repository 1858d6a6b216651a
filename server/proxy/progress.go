package proxy

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// revisionTimeout bounds the revision lookup for a progress request, which delays the stream's other requests.
const revisionTimeout = time.Second

// answerIdle completes a progress request on a cluster that has had no write since a feed started. Such a feed watches
// from the next revision, and a member ignores progress requests for a watcher of a future revision.
func (s *watchStream) answerIdle() {
	if !s.awaitsNewFeed() {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, revisionTimeout)
	defer cancel()
	resp, err := s.kv.Txn(ctx, &pb.TxnRequest{})
	if err != nil {
		return // progress requests are best effort, and the feeds have asked too
	}
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	next := resp.Header.Revision + 1
	for w := range s.asked {
		if f := w.feed; f != nil && !f.started && f.next == next && w.start <= next {
			s.answered(w, resp.Header)
		}
	}
}

// awaitsNewFeed reports whether the pending progress request depends on a feed that has received nothing yet.
func (s *watchStream) awaitsNewFeed() bool {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for w := range s.asked {
		if w.feed != nil && !w.feed.started {
			return true
		}
	}
	return false
}
