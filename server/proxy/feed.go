package proxy

import (
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/watch"
)

const (
	// establishMax bounds how long a created response waits for the upstream watch.
	establishMax = time.Second
	// mergeLagMax is how many revisions behind a feed may be to take over another's watchers. The headers of a Sluice
	// member do not show that a feed has fallen behind.
	mergeLagMax = 100
	// noID is the watch ID of a response that concerns no single watcher.
	noID = -1
)

// feed is a watch on the cluster, for all watchers that want the same of the same keys.
//
// It stands at a revision, next: its watchers have what came before, and will get all that comes from there. So a
// watcher may join a feed that stands at or before the revision from which it wants events, and skips what it does not
// want. One that wants history begins with a feed of its own, which joins the others when it has caught up. No feed
// begins in the future, because a member would then answer no progress request of its whole upstream.
type feed struct {
	// Fixed.
	hub     *hub
	group   string // of the feeds for the same events
	request *pb.WatchCreateRequest
	replay  bool // it began in the past
	// established is closed when the first upstream watch exists, or the feed has ended.
	established chan struct{}

	// Guarded by hub.mu.
	watchers map[*watcher]struct{}
	next     int64  // events before this revision were handed over
	live     bool   // next is the present; else history may be to come, or nothing
	present  int64  // the member's revision when it created the watch; until there, the feed is catching up
	owner    string // credentials with which the upstream watch is made
	public   bool   // the member checks permissions only at creation, so other credentials may share the feed
	exact    bool   // the revision before next was found to be compacted
	alone    bool   // it shares no upstream

	// The watch on the member, also guarded by hub.mu.
	upstream *upstream   // nil once the feed has ended
	id       int64       // noID until the member has created it
	from     int64       // its start revision
	parts    []*response // fragments whose last one is still to come
	doubtful int         // how many progress responses to come may be older than the watch
}

// open says whether a watcher may join.
func (f *feed) open() bool { return f.live && f.upstream != nil }

// serves reports whether a client with these credentials may get the events of f.
func (f *feed) serves(credentials string) bool { return f.public || f.owner == credentials }

func (f *feed) establish() {
	select {
	case <-f.established:
	default:
		close(f.established)
	}
}

// createRequest returns the request with which f begins or goes on.
//
// A member reports no progress to a watcher of a future revision, which next is on an idle cluster. So the watch starts
// one revision early, and the events of that revision are dropped.
func (f *feed) createRequest() *pb.WatchRequest {
	f.from = f.next
	if !f.exact && f.from > 1 {
		f.from--
	}
	f.exact = false
	request := proto.CloneOf(f.request)
	request.StartRevision = f.from
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}
}

// take hands a response with events, in one or more fragments, to the watchers. It pauses those without room.
func (f *feed) take(parts []*response) {
	h, r := f.hub, parts[len(parts)-1]
	clients := make(map[*watchStream][]target)
	for w := range f.watchers {
		if start := max(w.start, f.next); start <= r.last {
			clients[w.stream] = append(clients[w.stream], target{w, start})
		}
	}
	for _, part := range parts {
		if r.last >= f.next {
			h.meters.events.Add(float64(max(len(f.watchers)-1, 0) * part.count))
		}
	}
	f.next = max(f.next, parts[0].first) // a watcher that pauses now needs no earlier history
	for s, targets := range clients {
		s.offer(parts, targets)
	}
	f.next = max(f.next, r.last+1)
	f.live = r.Header.GetRevision() == f.next-1 && f.next > f.present
	if r.Header.GetRevision() > r.last && f.upstream != nil {
		f.upstream.pollSoon() // it may have caught up
	}
	h.merge(f)
}

// cancelled tells the watchers that the cluster has cancelled the feed, because events that they want were compacted
// or because their user has lost the permission. Each keeps its id until its client cancels it. The feed goes on for
// the watchers that want none of the compacted events.
func (f *feed) cancelled(r *response) {
	// After a compaction has cut a response short, another watch would get the events without previous values.
	overtaken := r.count > 0 || r.CancelReason == watch.ReasonOvertaken
	resumable := !overtaken && r.CompactRevision > f.from && (r.CancelReason == "" || r.CompactRevision == f.from+1)
	for w := range f.watchers {
		if resumable && max(w.start, f.next) >= r.CompactRevision {
			continue
		}
		f.hub.leave(w)
		d := delivery{to: w, response: &pb.WatchResponse{
			Header: r.Header, WatchId: w.id, Canceled: true, CompactRevision: r.CompactRevision, CancelReason: r.CancelReason,
		}}
		f.hub.running.Go(func() { w.stream.sendCancellation(d, r.CancelReason) })
	}
	if len(f.watchers) > 0 {
		f.next, f.exact, f.live = max(f.next, r.CompactRevision), true, false
		f.hub.detach(f)
		f.hub.attach(f, retryMin)
	}
}

// template is what a create request has in common with others that may share its feed.
func template(r *pb.WatchCreateRequest) *pb.WatchCreateRequest {
	t := proto.CloneOf(r)
	t.StartRevision, t.WatchId, t.ProgressNotify = 0, 0, true
	return t
}
