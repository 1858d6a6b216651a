package proxy

import (
	"context"
	"errors"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"sluice/internal/clientapi"
	"sluice/internal/sleep"
	"sluice/mailbox"
	"sluice/server/rpc"
	"sluice/stages/watch"
)

const (
	// retryMin and retryMax bound the pause before a feed that was cut begins again.
	retryMin = 20 * time.Millisecond
	retryMax = time.Second
	// establishMax bounds how long a created response waits for the upstream watch.
	establishMax = time.Second
	// mergeLagMax is how many revisions behind a feed may be to take over another's watchers. The headers of a Sluice
	// member do not show that a feed has fallen behind.
	mergeLagMax = 100
)

// feed is a watch on the cluster, for all watchers that want the same of the same keys.
//
// It stands at a revision, next: its watchers have what came before, and will get all that comes from there. So a
// watcher may join a feed that stands at or before the revision from which it wants events, and skips what it does not
// want. One that wants history begins with a feed of its own, which joins the others when it has caught up. A watcher
// whose client is slow would hold up the others: it gets a feed of its own, too, which waits for it, and the cluster
// replays what it missed.
type feed struct {
	// Fixed.
	hub     *hub
	group   string // of the feeds for the same events
	request *pb.WatchCreateRequest
	ctx     context.Context // ends with the last watcher
	cancel  context.CancelFunc
	ask     chan struct{} // of capacity 1: the cluster is to be asked how far the feed is
	// established is closed when the first upstream watch exists.
	established chan struct{}

	// Owned by run.
	exact bool // the revision before next was found to be compacted

	// Guarded by hub.mu.
	watchers   map[*watcher]struct{}
	next       int64  // events before this revision were handed over
	live       bool   // next is the present; else history may be to come, or a future that was asked for, or nothing
	present    int64  // the cluster's revision when the feed began or last waited; until there, it is catching up
	waits      bool   // for its only watcher
	owner      string // credentials with which the upstream watch is made
	public     bool   // the member checks permissions only at creation, so other credentials may share the feed
	round      uint64 // number of the last progress request
	unanswered uint64 // number of the oldest progress request without a response; 0 for none
}

// open says whether a watcher may join.
func (f *feed) open() bool { return f.live && !f.waits && f.ctx.Err() == nil }

// serves reports whether a client with these credentials may get the events of f.
func (f *feed) serves(credentials string) bool { return f.public || f.owner == credentials }

// run keeps the feed going, on another member if need be, until it has no watcher.
func (f *feed) run() {
	for pause := retryMin; ; pause = min(2*pause, retryMax) {
		heard, err := f.follow()
		if f.ctx.Err() != nil {
			return
		}
		if heard {
			pause = retryMin
		}
		if f.hub.lost(f); !passing(err) {
			f.hub.endFeed(f, err)
			return
		}
		if !sleep.For(f.ctx, pause) {
			return
		}
	}
}

// passing says whether a watch that ended with err can go on elsewhere or later.
func passing(err error) bool {
	if isNoLeader(err) {
		return false // the clients have asked to be told
	}
	switch status.Code(err) {
	case codes.Unavailable, codes.Internal, codes.Unknown, codes.Canceled, codes.Aborted:
		return true
	}
	return false
}

// follow watches from where the feed stands until the stream breaks. It says whether anything was heard.
func (f *feed) follow() (heard bool, err error) {
	request, md := f.hub.resume(f)
	// A member reports no progress to a watcher of a future revision, which next is on an idle cluster. So the watch
	// starts one revision early, and pass drops the events of that revision.
	early := !f.exact && request.StartRevision > 1
	if f.exact = false; early {
		request.StartRevision--
	}
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(f.ctx, md))
	defer cancel()
	up, err := f.hub.client.Watch(metadata.AppendToOutgoingContext(ctx, clientapi.SharedWatchKey, "true"))
	if err != nil {
		return false, err
	}
	create := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}
	if err := up.Send(create); err != nil && !errors.Is(err, io.EOF) { // io.EOF: Recv knows why
		return false, err
	}
	f.hub.running.Go(func() { f.requestProgress(up) }) // the only sender from here on
	var parts []*pb.WatchResponse
	for {
		r, err := up.Recv()
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = status.Error(codes.Unavailable, "the member closed the watch")
			}
			return heard, err
		}
		heard = true
		if r.Created && r.Canceled {
			// The client that the feed acts for was allowed to watch before: each client asks again, for itself.
			f.hub.endFeed(f, ended(codes.Unavailable, "the watch cannot go on: %s", r.CancelReason))
			return heard, nil
		}
		if r.Created {
			header, _ := up.Header() // it came before r
			f.hub.begun(f, r.Header, len(header.Get(rpc.RecheckWatchesHeader)) == 0)
			continue
		}
		// After a compaction has cut a response short, another watch would get the events without previous values.
		overtaken := len(r.Events) > 0 || r.CancelReason == watch.ReasonOvertaken
		if early && r.Canceled && r.CompactRevision == request.StartRevision+1 && !overtaken {
			f.exact = true
			return heard, status.Error(codes.Aborted, "the extra revision is compacted")
		}
		if r.Canceled {
			parts, r.Events = nil, nil
		}
		if parts = append(parts, r); r.Fragment {
			continue
		}
		if err := f.pass(parts); err != nil {
			return heard, err
		}
		parts = nil
	}
}

// pass hands a response, in one or more fragments, to the watchers. It waits for one that is alone and has no room.
func (f *feed) pass(parts []*pb.WatchResponse) error {
	h := f.hub
	encoded := make([][]byte, len(parts))
	for i, r := range parts {
		for _, e := range r.Events {
			h.keys.stripKV(e.Kv)
			h.keys.stripKV(e.PrevKv)
		}
		var err error
		encoded[i], err = proto.Marshal(&pb.WatchResponse{Header: r.Header, Events: r.Events, Fragment: r.Fragment})
		if err != nil {
			panic(err) // it was decoded
		}
	}
	h.mu.Lock()
	slow, left := f.take(parts, encoded)
	h.mu.Unlock()
	if slow == nil {
		return f.ctx.Err()
	}
	err := slow.stream.out.Sender(mailbox.Wait).Send(f.ctx, left)
	h.mu.Lock()
	f.waits, f.present = false, max(f.present, h.header.Revision)
	f.live = f.live && f.next > f.present
	h.mu.Unlock()
	return err
}

// take hands a response over and notes where the feed stands then. encoded is what all get of its parts. take returns
// the only watcher, if that has no room, with what is left to send it.
func (f *feed) take(parts []*pb.WatchResponse, encoded [][]byte) (slow *watcher, left delivery) {
	h, r := f.hub, parts[len(parts)-1]
	h.saw(r.Header)
	if r.Canceled {
		f.overtaken(r)
		return nil, left
	}
	if len(r.Events) == 0 {
		f.progress(r)
		return nil, left
	}
	last := r.Events[len(r.Events)-1].Kv.ModRevision
	for w := range f.watchers {
		d, ok := w.deliver(parts, encoded, max(w.start, f.next))
		if !ok {
			continue
		}
		if w.stream.out.Sender(mailbox.Refuse).Send(f.ctx, d) != nil {
			if len(f.watchers) > 1 {
				h.part(w)
				continue
			}
			slow, left, f.waits = w, d, true
		}
		w.seen = max(w.seen, last)
	}
	for _, part := range parts {
		if last >= f.next {
			h.meters.events.Add(float64(max(len(f.watchers)-1, 0) * len(part.Events)))
		}
	}
	f.next = max(f.next, last+1)
	f.live = r.Header.Revision == f.next-1 && f.next > f.present
	h.merge(f)
	return slow, left
}

// overtaken tells the watchers that the cluster has cancelled the feed, because events that they want were compacted
// or because their user has lost the permission. Each keeps its id until its client cancels it.
func (f *feed) overtaken(r *pb.WatchResponse) {
	for w := range f.watchers {
		w.feed = nil
		d := delivery{to: w, response: &pb.WatchResponse{
			Header: r.Header, WatchId: w.id, Canceled: true, CompactRevision: r.CompactRevision, CancelReason: r.CancelReason,
		}}
		f.hub.running.Go(func() { w.stream.sendCancellation(d, r.CancelReason) })
	}
	clear(f.watchers)
	f.hub.drop(f)
}

// template is what a create request has in common with others that may share its feed.
func template(r *pb.WatchCreateRequest) *pb.WatchCreateRequest {
	t := proto.CloneOf(r)
	t.StartRevision, t.WatchId, t.ProgressNotify = 0, 0, true
	return t
}
