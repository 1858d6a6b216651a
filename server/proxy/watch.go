package proxy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"sluice/internal/sleep"
	"sluice/mailbox"
)

const (
	// waitingBytesMax bounds what a client has not read yet of its watches.
	waitingBytesMax = 4 << 20
	// deliveryBytes and targetBytes are about the memory that a delivery takes beside its events.
	deliveryBytes, targetBytes = 384, 16
	// outageMax is how long a client that wants to watch waits for a cluster that does not answer.
	outageMax = 5 * time.Second
	// revocationMax is how long the cluster may take to cancel all feeds that one revocation affects.
	revocationMax = 2 * time.Second
)

// watcher is one watch of a client.
type watcher struct {
	stream    *watchStream
	id        int64
	progress  bool        // the client wants to know how far it is, now and then
	requested int64       // the start revision of its create request
	gone      atomic.Bool // the client has cancelled it; the sender reads it

	// Guarded by hub.mu.
	request *pb.WatchCreateRequest // and group: those of any feed that suits it
	group   string
	start   int64 // no event before this revision is for it
	seen    int64 // it has had all events up to this revision, and none after
	feed    *feed // nil while it is paused, and once the cluster has cancelled it
	paused  bool  // it waits for its client to read
	missed  bool  // it was paused, and has had no event since
	ended   bool  // the cluster's cancellation is queued for the client
}

// active reports whether the cluster has not cancelled w.
func (w *watcher) active() bool { return w.feed != nil || w.paused }

// delivery is on its way to a client: either one response without events, or events for any number of its watchers.
type delivery struct {
	response *pb.WatchResponse
	to       *watcher // nil: to the client, whatever its watchers are
	after    *feed    // if set, the response waits until this feed is established

	parts   []*response // the fragments of one response; nothing may come between them
	targets []target
}

// target is a watcher that gets the events of a delivery from revision from on.
type target struct {
	*watcher
	from int64
}

// size counts shared events once. It is at most half of the queue, so that small deliveries leave room for any other.
func (d delivery) size() int {
	size := deliveryBytes + targetBytes*len(d.targets)
	for _, part := range d.parts {
		size += len(part.events)
	}
	return min(size, waitingBytesMax/2)
}

// watchStream is the Watch call of a client. One goroutine receives, the handler's sends.
type watchStream struct {
	hub  *hub
	kv   pb.KVClient
	md   metadata.MD // for the cluster
	down grpc.ServerStream
	ctx  context.Context
	end  context.CancelCauseFunc
	out  *mailbox.Mailbox[delivery]

	credentials      string      // the tokens in md
	progressDeferred atomic.Bool // a progress response found no room; the sender asks again
	full             atomic.Bool // events found no room; written under hub.mu, and the sender resets it

	// Guarded by hub.mu.
	watchers map[int64]*watcher
	nextID   int64
	asked    map[*watcher]uint64 // the round that each awaits of its feed; nil: the client has not asked
	askAgain bool                // the client has asked again meanwhile
	reached  *pb.ResponseHeader  // the oldest that those have told who are not in asked any more
}

// watch serves a Watch call.
func (p *proxy) watch(down grpc.ServerStream) error {
	s := &watchStream{
		hub: p.hub, kv: pb.NewKVClient(p.conn), md: forwarded(down.Context()), down: down, watchers: make(map[int64]*watcher),
		out: mailbox.NewSized(mailbox.Config{
			Name: "watch", Capacity: waitingBytesMax / deliveryBytes, BytesMax: waitingBytesMax,
		}, delivery.size),
	}
	s.credentials = credentialsOf(s.md)
	s.out.SetBatchMax(1) // what is received counts no more as waiting
	s.ctx, s.end = context.WithCancelCause(metadata.NewOutgoingContext(down.Context(), s.md))
	defer context.AfterFunc(p.ctx, func() { s.end(errStopping) })()
	defer s.leave()
	go s.receive() // until the handler returns, at the latest
	err := s.send()
	switch cause := context.Cause(s.ctx); {
	case down.Context().Err() != nil:
		return rpctypes.ErrGRPCWatchCanceled
	case cause != nil:
		return cause
	}
	return err
}

// send carries what waits to the client until the stream ends.
func (s *watchStream) send() error {
	in := s.out.Receiver()
	var batch []delivery
	for {
		var err error
		if batch, err = in.TryReceive(batch[:0]); err != nil {
			return err
		}
		if len(batch) == 0 {
			if s.full.Load() {
				s.resume()
			}
			select {
			case <-in.Ready():
				continue
			case <-s.ctx.Done():
				return s.ctx.Err()
			}
		}
		for _, d := range batch {
			if err := s.sendDelivery(d); err != nil {
				return err
			}
		}
		clear(batch)
		if s.progressDeferred.Swap(false) {
			s.askProgress()
		}
	}
}

func (s *watchStream) sendDelivery(d delivery) error {
	if d.response == nil {
		return s.sendEvents(d)
	}
	if d.after != nil {
		// A client that knows of its watcher may write and compact, which must not overtake the feed.
		select {
		case <-d.after.established:
		case <-s.ctx.Done():
		case <-time.After(establishMax):
		}
	}
	if d.to != nil && d.to.gone.Load() {
		return nil
	}
	return s.down.SendMsg(d.response)
}

func (s *watchStream) sendEvents(d delivery) error {
	for _, t := range d.targets {
		if t.gone.Load() {
			continue
		}
		for _, part := range d.parts {
			if m := part.messageFor(t.id, t.from); m != nil {
				if err := s.down.SendMsg(m); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// receive carries out what the client asks for. The end of its requests does not end its watches.
func (s *watchStream) receive() {
	for {
		r := new(pb.WatchRequest)
		err := s.down.RecvMsg(r)
		if errors.Is(err, io.EOF) {
			return
		}
		if err == nil {
			err = s.request(r)
		}
		if err != nil {
			s.end(err)
			return
		}
	}
}

func (s *watchStream) request(r *pb.WatchRequest) error {
	switch r := r.RequestUnion.(type) {
	case *pb.WatchRequest_CreateRequest:
		return s.create(r.CreateRequest)
	case *pb.WatchRequest_CancelRequest:
		return s.cancel(r.CancelRequest.WatchId)
	case *pb.WatchRequest_ProgressRequest:
		s.askProgress()
	}
	return nil
}

// create makes a watcher, or tells the client why not.
//
// Rule: contract/client-api.md sections 7.2 and 7.3.
func (s *watchStream) create(r *pb.WatchCreateRequest) error {
	if len(r.Key) == 0 {
		r.Key = []byte{0}
	}
	empty := len(r.RangeEnd) > 0 && !bytes.Equal(r.RangeEnd, []byte{0}) && bytes.Compare(r.Key, r.RangeEnd) >= 0
	r.Key, r.RangeEnd = s.hub.keys.interval(r.Key, r.RangeEnd)
	header, refusal, err := s.mayWatch(r)
	if err != nil {
		return err
	}
	switch {
	case r.StartRevision < 0:
		refusal = "etcdserver: mvcc: required revision has been compacted"
	case refusal == "" && empty:
		refusal = "mvcc: watcher range is empty"
	}
	place, err := s.out.Sender(mailbox.Wait).Reserve(s.ctx)
	if err != nil {
		return err
	}
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := s.ctx.Err(); err != nil { // leave may have run already, and nothing else would remove the watcher
		place.Cancel()
		return err
	}
	if refusal == "" && r.WatchId != 0 && s.watchers[r.WatchId] != nil {
		refusal = "mvcc: duplicate watch ID provided on the WatchStream"
	}
	if refusal != "" {
		return place.Put(delivery{response: &pb.WatchResponse{
			Header: header, WatchId: noID, Created: true, Canceled: true, CancelReason: refusal,
		}})
	}
	w := &watcher{stream: s, id: s.pickID(r.WatchId), progress: r.ProgressNotify, requested: r.StartRevision}
	h.saw(header)
	created := proto.CloneOf(header)
	created.Revision = h.join(w, r, header)
	w.seen = min(w.start-1, created.Revision)
	s.watchers[w.id] = w
	if s.asked != nil {
		s.askFor(w)
	}
	return place.Put(delivery{after: w.feed, response: &pb.WatchResponse{Header: created, WatchId: w.id, Created: true}})
}

// mayWatch asks the cluster for its revision and whether the client may read what it wants to watch. It does so by a
// transaction that would read it, were a version below 0: rights are checked, and no key is looked at.
func (s *watchStream) mayWatch(r *pb.WatchCreateRequest) (h *pb.ResponseHeader, refusal string, err error) {
	resp, err := s.ask(&pb.TxnRequest{
		Compare: []*pb.Compare{{
			Key: r.Key, Target: pb.Compare_VERSION, Result: pb.Compare_LESS, TargetUnion: &pb.Compare_Version{Version: 0},
		}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{
			RequestRange: &pb.RangeRequest{Key: r.Key, RangeEnd: r.RangeEnd, Serializable: true},
		}}},
	})
	switch status.Code(err) {
	case codes.OK:
		return resp.Header, "", nil
	case codes.PermissionDenied, codes.Unauthenticated, codes.InvalidArgument:
		s.hub.mu.Lock()
		defer s.hub.mu.Unlock()
		return s.hub.header, revealed(err).Error(), nil
	}
	return nil, "", err
}

// ask sends a transaction that only reads, again if a member is lost meanwhile: the error would end the client's other
// watches, which notice nothing of that.
func (s *watchStream) ask(r *pb.TxnRequest) (resp *pb.TxnResponse, err error) {
	last := time.Now().Add(outageMax)
	for pause := retryMin; ; pause = min(2*pause, retryMax) {
		resp, err = s.kv.Txn(s.ctx, r)
		if !passing(err) || time.Now().After(last) {
			return resp, err
		}
		if !sleep.For(s.ctx, pause) {
			return nil, s.ctx.Err()
		}
	}
}

// pickID returns wanted, or for 0 the next number that is free.
func (s *watchStream) pickID(wanted int64) int64 {
	if wanted != 0 {
		return wanted
	}
	for s.watchers[s.nextID] != nil {
		s.nextID++
	}
	s.nextID++
	return s.nextID - 1
}

// cancel ends a watcher. An unknown one is no error.
func (s *watchStream) cancel(id int64) error {
	place, err := s.out.Sender(mailbox.Wait).Reserve(s.ctx)
	if err != nil {
		return err
	}
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	w := s.watchers[id]
	if w == nil {
		place.Cancel()
		return nil
	}
	w.gone.Store(true)
	h.leave(w)
	delete(s.watchers, id)
	delete(s.asked, w)
	s.settle()
	return place.Put(delivery{response: &pb.WatchResponse{Header: h.header, WatchId: id, Canceled: true}})
}

// leave ends the stream and removes its watchers. The receiver may still be running, but adds none afterwards.
func (s *watchStream) leave() {
	s.end(nil)
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for _, w := range s.watchers {
		s.hub.leave(w)
	}
}

// sendCancellation queues the cluster's cancellation of a watcher, then excludes the watcher from progress requests.
// The order matters: an earlier progress response would tell the client that the watcher had missed nothing.
func (s *watchStream) sendCancellation(d delivery, reason string) {
	if reason == rpctypes.ErrGRPCPermissionDenied.Error() && s.endIfAllRevoked(reason) {
		return
	}
	if s.out.Sender(mailbox.Wait).Send(s.ctx, d) != nil {
		return // the client has gone
	}
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	d.to.ended = true
	delete(s.asked, d.to)
	s.settle()
}

// endIfAllRevoked ends the stream if the cluster cancels all its watchers, and reports whether it has ended. Like a
// member, the proxy leaves no client waiting on a stream that a revocation has emptied.
func (s *watchStream) endIfAllRevoked(reason string) bool {
	s.hub.mu.Lock()
	live := false
	for _, w := range s.watchers {
		live = live || w.active()
	}
	s.hub.mu.Unlock()
	if !live {
		s.end(ended(codes.Unavailable, "the watch cannot go on: %s", reason))
	}
	select {
	case <-s.ctx.Done():
		return true
	case <-time.After(revocationMax):
		return false
	}
}

func isNoLeader(err error) bool { return errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader) }
