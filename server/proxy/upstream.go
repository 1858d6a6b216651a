package proxy

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/internal/clientapi"
	"sluice/internal/sleep"
	"sluice/server/rpc"
)

const (
	// retryMin and retryMax bound the pause before the feeds of a broken stream begin again.
	retryMin = 20 * time.Millisecond
	retryMax = time.Second
	// unansweredMax is how many progress requests of a stream may lack a response before new feeds go to another one.
	// The member is then silent or busy with history, and each new feed could put the response off further.
	unansweredMax = 3
)

// route is what the feeds of one upstream have in common.
type route struct {
	metadata string // see sharedMetadata
	replay   bool   // they began in the past; their history must not queue ahead of other feeds' events
	alone    *feed  // if set, the only one
}

// upstream is a Watch stream to a member, which carries any number of feeds. Its receiver never waits for a client.
type upstream struct {
	// Fixed.
	hub    *hub
	route  route
	ctx    context.Context // ends with the last feed
	cancel context.CancelFunc
	wake   chan struct{} // capacity 1: the sender may have work

	// Guarded by hub.mu.
	feeds    map[*feed]struct{}
	unsent   []*feed         // whose create request is still to be sent
	creating []*feed         // without a created response, in the order of their requests; some may have left
	created  map[int64]*feed // by the member's watch ID
	cancels  []int64         // still to be sent
	polling
}

// attach puts f on a stream, with the credentials of any of its clients: a new token is as good as that of the client
// for which f began. If it has to open a stream, pause is the delay after a failure of that one.
func (h *hub) attach(f *feed, pause time.Duration) {
	var client *watchStream
	for w := range f.watchers {
		client = w.stream
		break
	}
	md, name := sharedMetadata(client.md)
	r := route{metadata: name, replay: f.replay}
	if f.alone {
		r.alone = f
	}
	at := slices.IndexFunc(h.upstreams[r], func(u *upstream) bool { return u.unanswered < unansweredMax })
	if at < 0 {
		at = len(h.upstreams[r])
		h.upstreams[r] = append(h.upstreams[r], h.openUpstream(r, md, pause))
	}
	u := h.upstreams[r][at]
	f.upstream, f.id, f.owner = u, noID, client.credentials
	u.feeds[f] = struct{}{}
	u.unsent = append(u.unsent, f)
	u.signal()
}

func (h *hub) openUpstream(r route, md metadata.MD, pause time.Duration) *upstream {
	u := &upstream{
		hub: h, route: r, wake: make(chan struct{}, 1),
		feeds: make(map[*feed]struct{}), created: make(map[int64]*feed),
	}
	u.due = time.Now().Add(progressInterval)
	md.Set(clientapi.SharedWatchKey, "true")
	u.ctx, u.cancel = context.WithCancel(metadata.NewOutgoingContext(h.ctx, md))
	h.running.Go(func() { u.run(pause) })
	return u
}

// detach takes f off its stream, and cancels its watch on the member.
func (h *hub) detach(f *feed) {
	u := f.upstream
	if u == nil {
		return
	}
	f.upstream, f.parts = nil, nil
	delete(u.feeds, f)
	switch {
	case len(u.feeds) == 0:
		u.cancel()
		u.retire()
	case f.id == noID:
		u.unsent = slices.DeleteFunc(u.unsent, func(o *feed) bool { return o == f })
	default:
		u.cancels = append(u.cancels, f.id)
		u.signal()
	}
	delete(u.created, f.id)
}

// retire keeps new feeds from u.
func (u *upstream) retire() {
	all := u.hub.upstreams
	all[u.route] = slices.DeleteFunc(all[u.route], func(o *upstream) bool { return o == u })
	if len(all[u.route]) == 0 {
		delete(all, u.route)
	}
}

func (u *upstream) signal() {
	select {
	case u.wake <- struct{}{}:
	default:
	}
}

// run serves the stream until it breaks, and then moves its feeds to others.
func (u *upstream) run(pause time.Duration) {
	heard, err := u.receive()
	if u.ctx.Err() != nil {
		return
	}
	if heard {
		pause = retryMin
	}
	u.lost(err)
	if !sleep.For(u.ctx, pause) {
		return
	}
	h := u.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	for f := range u.feeds {
		h.detach(f)
		h.attach(f, min(2*pause, retryMax))
	}
}

// lost notes that the feeds are cut off from the cluster, and ends them if err would recur.
func (u *upstream) lost(err error) {
	u.hub.mu.Lock()
	defer u.hub.mu.Unlock()
	u.retire()
	u.unsent = nil
	// One feed's message was too large. On streams of their own, only that feed fails again.
	separate := status.Code(err) == codes.ResourceExhausted && u.route.alone == nil
	for f := range u.feeds {
		f.live, f.alone = false, f.alone || separate
		if !separate && !passing(err) {
			u.hub.endFeed(f, err)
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

// receive opens the stream and dispatches its responses until it breaks. It reports whether there was any.
func (u *upstream) receive() (heard bool, err error) {
	h := u.hub
	ctx, cancel := context.WithCancel(u.ctx)
	defer cancel()
	up, err := h.client.Watch(ctx, grpc.ForceCodecV2(codec{}))
	if err != nil {
		return false, err
	}
	failed := make(chan error, 1)
	h.running.Go(func() { failed <- u.send(up) })
	for public := false; ; heard = true {
		var m message
		if err := up.RecvMsg(&m); err != nil {
			cancel()
			if refusal := <-failed; status.Code(refusal) == codes.ResourceExhausted {
				return heard, refusal
			}
			if errors.Is(err, io.EOF) {
				err = status.Error(codes.Unavailable, "the member closed the watch")
			}
			return heard, err
		}
		if !heard {
			header, _ := up.Header() // it came before m
			public = len(header.Get(rpc.RecheckWatchesHeader)) == 0
		}
		r, err := parseResponse(m.data, h.keys)
		if err != nil {
			return false, ended(codes.DataLoss, "parse a watch response: %v", err)
		}
		h.mu.Lock()
		u.dispatch(r, public)
		h.mu.Unlock()
	}
}

// dispatch hands r to the feeds that it concerns. For public, see feed.public.
func (u *upstream) dispatch(r *response, public bool) {
	h := u.hub
	h.saw(r.Header)
	switch f := u.created[r.WatchId]; {
	case r.Created && len(u.creating) > 0:
		u.confirm(r, public)
	case r.WatchId == noID:
		u.progress(r.Header)
	case f == nil: // it has left
	case r.Canceled:
		f.cancelled(r)
	case r.count == 0:
		f.periodic(r.Header)
	case r.Fragment:
		f.parts = append(f.parts, r)
	default:
		parts := append(f.parts, r)
		f.parts = nil
		f.take(parts)
	}
}

// confirm handles the response to the oldest create request. A refusal has no watch ID, so only the order tells.
func (u *upstream) confirm(r *response, public bool) {
	f := u.creating[0]
	u.creating[0] = nil
	u.creating = u.creating[1:]
	switch {
	case f.upstream == u && r.Canceled:
		// The client that the feed acts for was allowed to watch before: each client asks again, for itself.
		u.hub.endFeed(f, ended(codes.Unavailable, "the watch cannot go on: %s", r.CancelReason))
	case f.upstream == u:
		f.id, u.created[r.WatchId] = r.WatchId, f
		u.hub.begun(f, r.Header, public)
	case !r.Canceled:
		u.cancels = append(u.cancels, r.WatchId)
		u.signal()
	}
}

// send sends the stream's requests until it ends.
func (u *upstream) send(up pb.Watch_WatchClient) error {
	timer := time.NewTimer(progressInterval)
	defer timer.Stop()
	for {
		requests, pause := u.takeRequests(time.Now())
		for _, r := range requests {
			if err := up.Send(r); err != nil {
				return err
			}
		}
		timer.Reset(pause)
		select {
		case <-u.wake:
		case <-timer.C:
		case <-up.Context().Done():
			return nil
		}
	}
}

// takeRequests returns the requests to send now, and the time until the next progress request.
func (u *upstream) takeRequests(now time.Time) (requests []*pb.WatchRequest, pause time.Duration) {
	u.hub.mu.Lock()
	defer u.hub.mu.Unlock()
	for _, id := range u.cancels {
		requests = append(requests, cancelRequest(id))
	}
	for _, f := range u.unsent {
		requests = append(requests, f.createRequest())
		f.doubtful = u.unanswered
		u.pollSoon() // so that a feed that has caught up with history can merge with others
	}
	u.creating = append(u.creating, u.unsent...)
	u.cancels, u.unsent = nil, nil
	if !now.Before(u.due) {
		u.beginRound(now)
		requests = append(requests, progressRequest)
	}
	return requests, u.due.Sub(now)
}

func cancelRequest(id int64) *pb.WatchRequest {
	cancel := &pb.WatchCancelRequest{WatchId: id}
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: cancel}}
}
