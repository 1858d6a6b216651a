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

// hub knows all watchers, the feeds that they share, and the upstreams that carry those.
type hub struct {
	// Fixed.
	ctx    context.Context // of the upstreams
	client pb.WatchClient
	keys   namespace
	meters *meters

	running sync.WaitGroup // upstreams, and what they have started

	// mu guards what follows, the upstreams, the feeds and the watchers. Nobody waits under it.
	mu        sync.Mutex
	groups    map[string][]*feed
	upstreams map[route][]*upstream // except broken ones
	header    *pb.ResponseHeader    // the newest that was seen
	round     uint64                // number of the last progress request on any upstream
}

func newHub(ctx context.Context, conn grpc.ClientConnInterface, keys namespace, m *meters) *hub {
	return &hub{
		ctx: ctx, client: pb.NewWatchClient(conn), keys: keys, meters: m,
		groups: make(map[string][]*feed), upstreams: make(map[route][]*upstream), header: &pb.ResponseHeader{},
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
	w.request = template(r)
	w.group = groupOf(w.request, w.stream.md)
	now, w.start = header.Revision, r.StartRevision
	if w.start == 0 {
		for _, f := range h.groups[w.group] {
			if f.open() && f.serves(w.stream.credentials) {
				now = max(now, f.next-1)
			}
		}
		w.start = now + 1
	}
	h.place(w, now)
	return now
}

// place puts w on the newest feed that has not passed its start, or on a new one. The cluster has reached revision now.
func (h *hub) place(w *watcher, now int64) {
	var best *feed
	for _, f := range h.groups[w.group] {
		// A feed that is not live may be cut off or far behind. It suits only a watcher that needs the same history.
		suits := f.open() && f.next <= w.start || f.next == w.start && w.start <= now
		if suits && f.serves(w.stream.credentials) && (best == nil || f.next > best.next) {
			best = f
		}
	}
	if best != nil {
		best.add(w)
		return
	}
	f := &feed{
		hub: h, group: w.group, request: w.request, replay: w.start <= now, established: make(chan struct{}),
		watchers: make(map[*watcher]struct{}), next: min(w.start, now+1), live: w.start > now, present: now,
	}
	h.groups[f.group] = append(h.groups[f.group], f)
	f.add(w)
	h.attach(f, retryMin)
}

func (f *feed) add(w *watcher) {
	w.feed, w.group, w.request = f, f.group, f.request // one copy for all
	f.watchers[w] = struct{}{}
	if _, ok := w.stream.asked[w]; ok {
		f.wantProgress()
	}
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
	h.detach(f)
	f.establish()
	h.groups[f.group] = slices.DeleteFunc(h.groups[f.group], func(o *feed) bool { return o == f })
	if len(h.groups[f.group]) == 0 {
		delete(h.groups, f.group)
	}
}

// merge makes one feed of f and another, if there is one that stands where f does or before that. The watchers of f
// skip what they have.
func (h *hub) merge(f *feed) {
	if !f.open() {
		return
	}
	for _, o := range h.groups[f.group] {
		if o == f || !o.open() || o.next > f.next || f.next-o.next > mergeLagMax || o.replay && !f.replay ||
			!o.public && (f.public || f.owner != o.owner) {
			continue
		}
		for w := range f.watchers {
			w.start = max(w.start, f.next)
			o.add(w)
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

// begun notes that a member, which is at the revision of header, watches for f. Unless the watch is public, the member
// checks the permission of f.owner for as long as it lasts, and other clients need their own.
func (h *hub) begun(f *feed, header *pb.ResponseHeader, public bool) {
	f.establish()
	f.public, f.present = public, header.Revision
	for w := range f.watchers {
		if !f.serves(w.stream.credentials) {
			w.start = max(w.start, f.next)
			h.leave(w)
			h.place(w, header.Revision)
		} else if _, ok := w.stream.asked[w]; ok {
			f.wantProgress()
		}
	}
	if header.Revision+1 == f.next {
		f.live = true
		h.merge(f)
	}
}

// endFeed ends the streams of all clients of f, who begin again themselves.
func (h *hub) endFeed(f *feed, err error) {
	for w := range f.watchers {
		w.stream.end(err)
	}
	h.drop(f)
}
