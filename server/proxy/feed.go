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

	"sluice/mailbox"
)

const (
	// retryMin and retryMax bound the pause before a feed that was cut begins again.
	retryMin = 20 * time.Millisecond
	retryMax = time.Second
	// progressEvery is how often the cluster is asked how far a feed is. Without that, one whose keys never change
	// would begin again, after a loss, at a revision that may be compacted. progressFirst is when it is asked for the
	// first time: one that had history to catch up with may join others then.
	progressEvery = time.Minute
	progressFirst = 200 * time.Millisecond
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

	// Guarded by hub.mu.
	watchers map[*watcher]struct{}
	next     int64 // events before this revision were handed over
	live     bool  // next is the present; else history may be to come, or a future that was asked for, or nothing
	torn     bool  // half of a response was handed over
	waits    bool  // for its only watcher
	started  bool  // the current upstream watch has sent events or progress
}

// open says whether a watcher may join.
func (f *feed) open() bool { return f.live && !f.torn && !f.waits && f.ctx.Err() == nil }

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
		if torn := f.hub.lost(f); torn || !passing(err) {
			f.hub.endFeed(f, err)
			return
		}
		select {
		case <-time.After(pause):
		case <-f.ctx.Done():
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
	ctx, cancel := context.WithCancel(metadata.NewOutgoingContext(f.ctx, md))
	defer cancel()
	up, err := f.hub.client.Watch(ctx)
	if err != nil {
		return false, err
	}
	create := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}
	if err := up.Send(create); err != nil && !errors.Is(err, io.EOF) { // io.EOF: Recv knows why
		return false, err
	}
	f.hub.running.Go(func() { f.askProgress(up) }) // the only sender from here on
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
			f.hub.begun(f, r.Header)
			continue
		}
		if err := f.pass(r); err != nil {
			return heard, err
		}
	}
}

// wantProgress has the cluster asked soon.
func (f *feed) wantProgress() {
	select {
	case f.ask <- struct{}{}:
	default: // it will be
	}
}

// askProgress asks the cluster how far the feed is, now and then and when a client wants to know, until up ends.
func (f *feed) askProgress(up pb.Watch_WatchClient) {
	timer := time.NewTimer(progressFirst)
	defer timer.Stop()
	for {
		select {
		case <-f.ask:
		case <-timer.C:
			timer.Reset(progressEvery)
		case <-up.Context().Done():
			return
		}
		r := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
		if up.Send(r) != nil {
			return
		}
	}
}

// pass hands a response to the watchers, and waits for one that is alone and has no room.
func (f *feed) pass(r *pb.WatchResponse) error {
	h := f.hub
	for _, e := range r.Events {
		h.keys.stripKV(e.Kv)
		h.keys.stripKV(e.PrevKv)
	}
	encoded, err := proto.Marshal(&pb.WatchResponse{Header: r.Header, Events: r.Events, Fragment: r.Fragment})
	if err != nil {
		panic(err) // it was decoded
	}
	h.mu.Lock()
	slow, left := f.take(r, encoded)
	h.mu.Unlock()
	if slow == nil {
		return f.ctx.Err()
	}
	err = slow.stream.out.Sender(mailbox.Wait).Send(f.ctx, left)
	h.mu.Lock()
	f.waits = false
	h.mu.Unlock()
	return err
}

// take hands a response over and notes where the feed stands then. encoded is what all get of it. take returns the only
// watcher, if that has no room, with what is left to send it.
func (f *feed) take(r *pb.WatchResponse, encoded []byte) (slow *watcher, left delivery) {
	h := f.hub
	h.saw(r.Header)
	f.started = true
	if r.Canceled {
		f.overtaken(r)
		return nil, left
	}
	if len(r.Events) == 0 {
		f.progress(r)
		return nil, left
	}
	for w := range f.watchers {
		d, ok := w.deliver(r, encoded)
		if !ok || w.stream.out.Sender(mailbox.Refuse).Send(f.ctx, d) == nil {
			continue
		}
		if len(f.watchers) == 1 {
			slow, left, f.waits = w, d, true
			break
		}
		h.part(w)
	}
	h.meters.events.Add(float64(max(len(f.watchers)-1, 0) * len(r.Events)))
	if f.torn = r.Fragment; f.torn {
		return slow, left
	}
	last := r.Events[len(r.Events)-1].Kv.ModRevision
	f.next = max(f.next, last+1)
	f.live = r.Header.Revision <= last
	if !f.waits {
		h.merge(f)
	}
	return slow, left
}

// progress notes that no event up to the revision of r is still to come, and tells those who want to know.
func (f *feed) progress(r *pb.WatchResponse) {
	f.next = max(f.next, r.Header.Revision+1)
	f.live = f.next == r.Header.Revision+1
	for w := range f.watchers {
		if w.start > r.Header.Revision+1 {
			continue // it waits for a revision that is not there yet, and would begin too early after a loss
		}
		if w.progress && r.WatchId >= 0 {
			// Without room it is left out: it says nothing that the next one does not say.
			d := delivery{to: w, response: &pb.WatchResponse{Header: r.Header, WatchId: w.id}}
			_ = w.stream.out.Sender(mailbox.Refuse).Send(f.ctx, d)
		}
		w.stream.answered(w, r.Header)
	}
	f.hub.merge(f)
}

// overtaken tells the watchers that the cluster has cancelled the feed, because events that they want were compacted.
// Each keeps its id until its client cancels it.
func (f *feed) overtaken(r *pb.WatchResponse) {
	for w := range f.watchers {
		w.feed = nil
		d := delivery{to: w, response: &pb.WatchResponse{
			Header: r.Header, WatchId: w.id, Canceled: true, CompactRevision: r.CompactRevision, CancelReason: r.CancelReason,
		}}
		f.hub.running.Go(func() { w.stream.sendCancellation(d) })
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
