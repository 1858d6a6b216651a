package proxy

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// feeds is how many watches the proxy has on the cluster.
func (h *hub) feeds() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, list := range h.groups {
		n += len(list)
	}
	return n
}

// Watchers of the same keys share one watch on the cluster, whichever client they belong to, and each gets its own events.
func TestWatchShared(t *testing.T) {
	p, address := startProxy(t, startMember(t), nil)
	c := connect(t, address)
	before := put(t, c, "a", "0")
	first, second := openWatch(t, address), openWatch(t, address)
	if got := first.create(&pb.WatchCreateRequest{Key: []byte("a")}); got.Header.Revision != before || got.WatchId != 0 {
		t.Errorf("created: %v, want revision %d and id 0", got, before)
	}
	second.create(&pb.WatchCreateRequest{Key: []byte("a"), WatchId: 7})
	late := second.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: before + 2})
	second.create(&pb.WatchCreateRequest{Key: []byte("b")})
	if n, shared := p.hub.feeds(), p.hub.sharing(); n != 2 || shared != 2 {
		t.Errorf("%d feeds, %d watchers without an own one; want 2 and 2", n, shared)
	}
	put(t, c, "a", "1")
	put(t, c, "a", "2")
	for _, want := range []string{"1", "2"} {
		if id, value := first.event(); value != want || id != 0 {
			t.Errorf("first client: %q for %d, want %s for 0", value, id, want)
		}
	}
	got := map[int64]string{}
	for range 3 {
		id, value := second.event()
		got[id] += value
	}
	if got[7] != "12" || got[late.WatchId] != "2" {
		t.Errorf("second client: %v, want 12 for watch 7 and 2 for watch %d", got, late.WatchId)
	}
}

// A watcher of the past has a feed of its own, which alone can give it the past, until it has caught up.
func TestWatchHistory(t *testing.T) {
	p, address := startProxy(t, startMember(t), nil)
	c := connect(t, address)
	start := put(t, c, "a", "0")
	put(t, c, "a", "1")
	w := openWatch(t, address)
	w.create(&pb.WatchCreateRequest{Key: []byte("a")})
	old := w.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: start})
	text := ""
	for text != "01" {
		r := w.next()
		if r.WatchId != old.WatchId {
			t.Fatalf("%v for a watcher of the future", r)
		}
		for _, e := range r.Events {
			text += string(e.Kv.Value)
		}
	}
	put(t, c, "a", "2")
	w.next()
	w.next()
	// Both feeds stand at the same revision as soon as both have handed over the event.
	if n := p.hub.feeds(); n != 1 {
		t.Errorf("%d feeds after that, want 1", n)
	}
}

// A watcher of the future does not keep others from the present.
func TestWatchFuture(t *testing.T) {
	_, address := startProxy(t, startMember(t), nil)
	c := connect(t, address)
	now := put(t, c, "a", "0")
	w := openWatch(t, address)
	future := w.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: now + 3})
	present := w.create(&pb.WatchCreateRequest{Key: []byte("a")})
	got := map[int64]string{}
	for _, value := range []string{"1", "2", "3"} {
		put(t, c, "a", value)
	}
	for range 4 {
		id, value := w.event()
		got[id] += value
	}
	if got[present.WatchId] != "123" || got[future.WatchId] != "3" {
		t.Errorf("%v, want 123 for %d and 3 for %d", got, present.WatchId, future.WatchId)
	}
}

func TestWatchRefusals(t *testing.T) {
	_, address := startProxy(t, startMember(t), nil)
	w := openWatch(t, address)
	w.create(&pb.WatchCreateRequest{Key: []byte("a"), WatchId: 5})
	for _, c := range []struct {
		request *pb.WatchCreateRequest
		want    string
	}{
		{&pb.WatchCreateRequest{Key: []byte("a"), WatchId: 5}, "mvcc: duplicate watch ID provided on the WatchStream"},
		{&pb.WatchCreateRequest{Key: []byte("b"), RangeEnd: []byte("a")}, "mvcc: watcher range is empty"},
		{&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: -1}, "etcdserver: mvcc: required revision has been compacted"},
	} {
		got := w.create(c.request)
		if !got.Canceled || got.WatchId != -1 || got.CancelReason != c.want || got.Header == nil {
			t.Errorf("%v: %v, want the reason %s", c.request, got, c.want)
		}
	}
}

// A watcher that is cancelled is silent from then on, and so is one whose events were compacted.
func TestWatchEnds(t *testing.T) {
	p, address := startProxy(t, startMember(t), nil)
	c := connect(t, address)
	put(t, c, "a", "0")
	last := put(t, c, "a", "1")
	if _, err := c.Compact(patient(t), last); err != nil {
		t.Fatal(err)
	}
	w := openWatch(t, address)
	old := w.create(&pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 1})
	if r := w.next(); !r.Canceled || r.CompactRevision != last || r.WatchId != old.WatchId {
		t.Errorf("%v, want the compaction of %d", r, last)
	}
	live := w.create(&pb.WatchCreateRequest{Key: []byte("a")})
	for _, id := range []int64{99, old.WatchId, live.WatchId} { // the first is unknown: there is no answer
		w.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}})
	}
	for _, id := range []int64{old.WatchId, live.WatchId} {
		if r := w.next(); !r.Canceled || r.WatchId != id || r.CompactRevision != 0 {
			t.Errorf("%v, want the end of %d", r, id)
		}
	}
	if n := p.hub.feeds(); n != 0 {
		t.Errorf("%d feeds without watchers", n)
	}
}

// Progress is told once all watchers of the client are known to have what came before.
func TestWatchProgress(t *testing.T) {
	_, address := startProxy(t, startMember(t), nil)
	c := connect(t, address)
	w := openWatch(t, address)
	w.create(&pb.WatchCreateRequest{Key: []byte("a")})
	w.create(&pb.WatchCreateRequest{Key: []byte("b")})
	now := put(t, c, "other", "0")
	w.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
	if r := w.next(); r.WatchId != -1 || len(r.Events) > 0 || r.Header.Revision != now {
		t.Errorf("%v, want progress up to %d", r, now)
	}
}

// Rights are checked for each client, also where its watch would be shared.
func TestWatchRights(t *testing.T) {
	_, address := startProxy(t, startMember(t), nil)
	c, ctx := connect(t, address), patient(t)
	for _, user := range []string{"root", "reader", "other"} {
		if _, err := c.UserAdd(ctx, user, user); err != nil {
			t.Fatal(err)
		}
		if _, err := c.RoleAdd(ctx, user); err != nil {
			t.Fatal(err)
		}
		if _, err := c.UserGrantRole(ctx, user, user); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.RoleGrantPermission(ctx, "reader", "a", "b", clientv3.PermissionType(clientv3.PermRead)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.AuthEnable(ctx); err != nil {
		t.Fatal(err)
	}
	root := connectAs(t, address, "root")
	may := connectAs(t, address, "reader").Watch(ctx, "a", clientv3.WithCreatedNotify())
	if r := <-may; r.Err() != nil || !r.Created {
		t.Fatalf("who may read: %v", r.Err())
	}
	if r := <-connectAs(t, address, "other").Watch(ctx, "a"); r.Err() == nil || !strings.Contains(r.Err().Error(), "permission denied") {
		t.Errorf("who may not read: %v", r.Err())
	}
	put(t, root, "a", "1")
	if r := <-may; len(r.Events) != 1 {
		t.Errorf("%v, want an event", r)
	}
}

// A client that does not read its events holds up nobody, and misses none.
func TestSlowClient(t *testing.T) {
	const events = 28
	p, address := startProxy(t, startMember(t), nil)
	c := connect(t, address)
	slow, fast := openWatch(t, address), openWatch(t, address)
	slow.create(&pb.WatchCreateRequest{Key: []byte("a")})
	fast.create(&pb.WatchCreateRequest{Key: []byte("a")})
	value := strings.Repeat("x", 700<<10) // more in all than may wait for a client
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		for i := range events {
			if _, err := c.Put(patient(t), "a", fmt.Sprint(i, value)); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for _, w := range []*watchCall{fast, slow} {
		if n := p.hub.feeds(); w == slow && n > 1 {
			t.Errorf("%d feeds, want none for the client that does not read", n)
		}
		for i := 0; i < events; {
			for _, e := range w.next().Events {
				if want := fmt.Sprint(i, "x"); !strings.HasPrefix(string(e.Kv.Value), want) {
					t.Fatalf("event %.5s, want %s", e.Kv.Value, want)
				}
				i++
			}
		}
	}
}

// Whatever happens to connections, and wherever watchers begin, each gets every event from its start once and in order.
func TestWatchModel(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	member := startMember(t)
	upstream := startRelay(t, member)
	_, address := startProxy(t, upstream.address, nil)
	writer := connect(t, member)
	const watchers, writes = 40, 400
	var watching sync.WaitGroup
	clients := []*clientv3.Client{connect(t, address), connect(t, address), connect(t, address)}
	first := put(t, writer, "k", "first")
	begin := func(start, now int64) {
		ctx := patient(t)
		options := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithCreatedNotify()}
		if start > 0 {
			options = append(options, clientv3.WithRev(start))
		}
		events := clients[random.IntN(len(clients))].Watch(ctx, "k", options...)
		created := <-events
		if !created.Created {
			t.Errorf("start %d: %v %v", start, created, created.Err())
			return
		}
		next := start
		if start == 0 {
			next = created.Header.Revision + 1
			if next <= now {
				t.Errorf("a watcher of the future begins at %d, after %d was there", next, now)
			}
		}
		watching.Go(func() {
			for r := range events {
				for _, e := range r.Events {
					if e.Kv.ModRevision != next {
						t.Errorf("start %d: revision %d, want %d", start, e.Kv.ModRevision, next)
						return
					}
					next++
					if string(e.Kv.Value) == "last" {
						return
					}
				}
			}
			t.Errorf("start %d: the watch ended before %d", start, next)
		})
	}
	for i := range writes {
		now := put(t, writer, fmt.Sprint("k", random.IntN(5)), "x")
		if i%(writes/watchers) == 0 {
			start := int64(0)
			if random.IntN(2) == 0 {
				start = first + random.Int64N(now-first+3)
			}
			begin(start, now)
		}
		if random.IntN(40) == 0 {
			upstream.cut()
		}
	}
	put(t, writer, "k", "last")
	watching.Wait()
}
