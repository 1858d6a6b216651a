package proxy

import (
	"context"
	"fmt"
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// hub knows all watchers and the feeds that they share.
type hub struct {
	// Fixed.
	ctx    context.Context // of the feeds
	client pb.WatchClient
	keys   namespace
	meters *meters

	running sync.WaitGroup // feeds, and what they have started

	// mu guards what follows, the feeds and the watchers. Feeds and client streams use them; nobody waits under it.
	mu     sync.Mutex
	groups map[string][]*feed
	header *pb.ResponseHeader // the newest that was seen
}

func newHub(ctx context.Context, conn *grpc.ClientConn, keys namespace, m *meters) *hub {
	return &hub{
		ctx: ctx, client: pb.NewWatchClient(conn), keys: keys, meters: m,
		groups: make(map[string][]*feed), header: &pb.ResponseHeader{},
	}
}

func (h *hub) saw(header *pb.ResponseHeader) {
	if header.GetRevision() > h.header.Revision {
		h.header = header
	}
}

// join finds or begins a feed for w, which wants what comes from a revision on or, if that is 0, from now on. Now is
// the revision that join returns: that of header or, if the feed that w joins is ahead of the member that sent it, a
// later one.
func (h *hub) join(w *watcher, r *pb.WatchCreateRequest, header *pb.ResponseHeader) (now int64) {
	shared := template(r)
	group := groupOf(shared, w.stream.md)
	var best *feed
	for _, f := range h.groups[group] {
		if !f.open() || !f.serves(w.stream.credentials) {
			continue
		}
		if (r.StartRevision == 0 || f.next <= r.StartRevision) && (best == nil || f.next > best.next) {
			best = f
		}
	}
	now, w.start = header.Revision, r.StartRevision
	if w.start == 0 {
		if best != nil {
			now = max(now, best.next-1)
		}
		w.start = now + 1
	}
	if best == nil {
		best = h.begin(w, group, shared, w.start, w.start == now+1)
	}
	best.watchers[w] = struct{}{}
	w.feed = best
	return now
}

// groupOf names the feeds for the same events. Those whose clients want to know of a lost leader are apart.
func groupOf(request *pb.WatchCreateRequest, md metadata.MD) string {
	name, err := proto.MarshalOptions{Deterministic: true}.Marshal(request)
	if err != nil {
		panic(err) // it was decoded
	}
	if len(md.Get(rpctypes.MetadataRequireLeaderKey)) > 0 {
		name = append(name, rpctypes.MetadataRequireLeaderKey...)
	}
	return string(name)
}

// credentialsOf returns the tokens in md as one string.
func credentialsOf(md metadata.MD) string {
	return fmt.Sprintf("%q %q", md.Get(rpctypes.TokenFieldNameGRPC), md.Get(rpctypes.TokenFieldNameSwagger))
}

// begin starts a feed for w that stands at next.
func (h *hub) begin(w *watcher, group string, request *pb.WatchCreateRequest, next int64, live bool) *feed {
	f := &feed{
		hub: h, group: group, request: request, ask: make(chan struct{}, 1),
		owner: w.stream.credentials, established: make(chan struct{}),
		watchers: make(map[*watcher]struct{}), next: next, live: live,
	}
	f.ctx, f.cancel = context.WithCancel(h.ctx)
	h.groups[group] = append(h.groups[group], f)
	h.running.Go(f.run)
	return f
}

// leave takes w from its feed, which ends with its last watcher.
func (h *hub) leave(w *watcher) {
	f := w.feed
	if f == nil {
		return
	}
	w.feed = nil
	delete(f.watchers, w)
	if len(f.watchers) == 0 {
		h.drop(f)
	}
}

// drop ends a feed without watchers.
func (h *hub) drop(f *feed) {
	f.cancel()
	h.groups[f.group] = slices.DeleteFunc(h.groups[f.group], func(o *feed) bool { return o == f })
	if len(h.groups[f.group]) == 0 {
		delete(h.groups, f.group)
	}
}

// part gives w a feed of its own, that stands where the shared one does.
func (h *hub) part(w *watcher) {
	f := w.feed
	h.leave(w)
	w.feed = h.begin(w, f.group, f.request, max(w.start, f.next), false)
	w.feed.watchers[w] = struct{}{}
	if _, ok := w.stream.asked[w]; ok {
		w.stream.askFor(w)
	}
}

// merge makes one feed of f and another, if there is one that stands where f does or before that. The watchers of f
// skip what they have.
func (h *hub) merge(f *feed) {
	if !f.open() {
		return
	}
	for _, o := range h.groups[f.group] {
		if o == f || !o.open() || o.next > f.next || f.next-o.next > mergeLagMax ||
			!o.public && (f.public || f.owner != o.owner) {
			continue
		}
		for w := range f.watchers {
			w.feed, w.start = o, max(w.start, f.next)
			o.watchers[w] = struct{}{}
			if _, ok := w.stream.asked[w]; ok {
				w.stream.askFor(w)
			}
		}
		clear(f.watchers)
		h.drop(f)
		return
	}
}

// sharing is how many watchers do without a feed of their own.
func (h *hub) sharing() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, feeds := range h.groups {
		for _, f := range feeds {
			n += max(len(f.watchers)-1, 0)
		}
	}
	return n
}

// resume returns the request with which f begins or goes on, and the metadata of one of its clients: a new token is as
// good as that of the client for which it began.
func (h *hub) resume(f *feed) (*pb.WatchCreateRequest, metadata.MD) {
	h.mu.Lock()
	defer h.mu.Unlock()
	request := proto.CloneOf(f.request)
	request.StartRevision = f.next
	for w := range f.watchers {
		f.owner = w.stream.credentials
		return request, w.stream.md
	}
	return request, nil
}

// begun notes that a member, which is at the revision of header, watches for f. Unless the watch is public, the member
// checks the permission of f.owner for as long as it lasts, and other clients need their own.
func (h *hub) begun(f *feed, header *pb.ResponseHeader, public bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	select {
	case <-f.established:
	default:
		close(f.established)
	}
	f.public, f.present = public, header.Revision
	for w := range f.watchers {
		if !f.serves(w.stream.credentials) {
			h.part(w)
		} else if _, ok := w.stream.asked[w]; ok {
			f.wantProgress()
		}
	}
	if header.Revision+1 == f.next {
		f.live = true
		h.merge(f)
	}
}

// lost notes that f is cut off from the cluster.
func (h *hub) lost(f *feed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f.live, f.unanswered = false, 0
}

// endFeed ends the streams of all clients of f, who begin again themselves.
func (h *hub) endFeed(f *feed, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for w := range f.watchers {
		w.stream.end(err)
	}
	h.drop(f)
}
