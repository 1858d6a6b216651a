package proxy

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"sluice/server/rpc"
	"sluice/tests/testkit/wait"
)

func (w *watchCall) requestProgress() {
	w.t.Helper()
	w.send(progressRequest)
}

// bulk is a value of which 4 fill a client's queue.
var bulk = strings.Repeat("x", waitingBytesMax/4)

func TestCompactionCancelsOnlyThePausedWatchersThatMissEvents(t *testing.T) {
	const busy, quiet, late = 0, 1, 2
	member := startMember(t)
	p, address := startProxy(t, member, nil)
	c, w := connect(t, member), openWatch(t, address)
	for _, key := range []string{"busy", "quiet", "late"} {
		w.create(&pb.WatchCreateRequest{Key: []byte(key)})
	}
	for range 10 {
		put(t, c, "busy", bulk)
	}
	compacted := put(t, c, "late", "at the compaction")
	wait.For(t, "the pause", func() bool { return p.hub.feeds() == 1 })
	_, err := c.Compact(patient(t), compacted)
	check(t, err)
	put(t, c, "quiet", "after it")
	for done := map[int64]bool{}; len(done) < 3; {
		switch r := w.next(); {
		case r.WatchId == busy && len(r.Events) > 0:
		case r.WatchId == busy && r.CompactRevision == compacted,
			(r.WatchId == quiet || r.WatchId == late) && len(r.Events) == 1:
			done[r.WatchId] = true
		default:
			t.Fatalf("got %v", r)
		}
	}
}

func TestCompactionSparesAWatcherOfThePastThatMissesNothing(t *testing.T) {
	const quiet = 0
	member := startMember(t)
	p, address := startProxy(t, member, nil)
	c, w := connect(t, member), openWatch(t, address)
	first := put(t, c, "busy", bulk)
	for range 10 {
		put(t, c, "busy", bulk)
	}
	for _, key := range []string{"quiet", "busy"} {
		w.create(&pb.WatchCreateRequest{Key: []byte(key), StartRevision: first})
	}
	wait.For(t, "the pause, and the end of all replays", func() bool {
		p.hub.mu.Lock()
		defer p.hub.mu.Unlock()
		for _, feeds := range p.hub.groups {
			if !feeds[0].open() {
				return false
			}
		}
		return true
	})
	_, err := c.Compact(patient(t), first+1)
	check(t, err)
	put(t, c, "quiet", "v")
	r := w.next()
	for r.WatchId != quiet {
		r = w.next()
	}
	if len(r.Events) != 1 {
		t.Errorf("got %v", r)
	}
}

func TestPausedWatcherDoesNotResumeAfterARevocation(t *testing.T) {
	member := startMemberWith(t, rpc.Config{RecheckWatches: true})
	p, address := startProxy(t, member, nil)
	c, ctx := connect(t, member), patient(t)
	for _, user := range []string{"root", "leaver"} {
		_, err := c.UserAdd(ctx, user, user)
		check(t, err)
		_, err = c.UserGrantRole(ctx, user, "root")
		check(t, err)
	}
	_, err := c.AuthEnable(ctx)
	check(t, err)
	login, err := c.Authenticate(ctx, "leaver", "leaver")
	check(t, err)
	leaver := metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, login.Token)
	stream, err := pb.NewWatchClient(dial(t, address)).Watch(leaver)
	check(t, err)
	root, w := connectAs(t, member, "root"), &watchCall{t: t, Watch_WatchClient: stream}
	w.create(&pb.WatchCreateRequest{Key: []byte("k")})
	for range 10 {
		put(t, root, "k", bulk)
	}
	wait.For(t, "the pause", func() bool { return p.hub.feeds() == 0 })
	_, err = root.UserRevokeRole(ctx, "leaver", "root")
	check(t, err)
	secret := put(t, root, "k", "secret")
	for err == nil {
		var r *pb.WatchResponse
		r, err = w.Recv()
		for _, e := range r.GetEvents() {
			if e.Kv.ModRevision == secret {
				t.Fatal("got a value that was written after the revocation")
			}
		}
	}
	if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("the stream ended with %v", err)
	}
}

// modelClient checks the responses of one stream. Each revision writes one key, which the watchers' ranges all hold.
type modelClient struct {
	*watchCall
	watchers map[int64]*modelWatcher
	lastID   int64
}

type modelWatcher struct {
	next      int64 // 0 until the created response, for a watcher of the present
	cancelled bool  // by the client
}

func (c *modelClient) add(random *rand.Rand, now int64) {
	c.lastID++
	r := &pb.WatchCreateRequest{
		Key: []byte("k"), RangeEnd: fmt.Append(nil, "l", random.IntN(3)), WatchId: c.lastID,
		PrevKv: random.IntN(4) == 0, ProgressNotify: random.IntN(2) == 0,
	}
	if random.IntN(2) == 0 {
		r.StartRevision = max(2, now+3-random.Int64N(20))
	}
	c.watchers[r.WatchId] = &modelWatcher{next: r.StartRevision}
	c.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}})
}

func (c *modelClient) cancel(id int64) {
	if w := c.watchers[id]; w != nil {
		w.cancelled = true
		c.send(cancelRequest(id))
	}
}

// readUpTo reads until every watcher has had the event of this revision, or has ended.
func (c *modelClient) readUpTo(revision int64, created map[*modelWatcher]bool) {
	behind := func() bool {
		for _, w := range c.watchers {
			if !created[w] || w.cancelled || w.next <= revision {
				return true
			}
		}
		return false
	}
	for behind() {
		c.read(created)
	}
}

func (c *modelClient) read(created map[*modelWatcher]bool) {
	r := c.next()
	w := c.watchers[r.WatchId]
	switch {
	case r.WatchId == -1 && !r.Created:
		for id, w := range c.watchers {
			if created[w] && !w.cancelled && w.next <= r.Header.Revision {
				c.t.Fatalf("progress at %d while watcher %d lacks %d", r.Header.Revision, id, w.next)
			}
		}
	case w == nil && r.Canceled && r.WatchId > 0: // a cancel request has crossed a compaction
	case w == nil:
		c.t.Fatalf("a response for the unknown watcher %d", r.WatchId)
	case r.Created:
		created[w] = true
		if w.next == 0 {
			w.next = r.Header.Revision + 1
		}
	case r.Canceled:
		if !w.cancelled && r.CompactRevision <= w.next {
			c.t.Fatalf("a watcher at %d got %v", w.next, r)
		}
		delete(c.watchers, r.WatchId)
	case len(r.Events) == 0 && !w.cancelled && r.Header.Revision >= w.next:
		c.t.Fatalf("a watcher at %d got %v", w.next, r)
	}
	for _, e := range r.Events {
		if e.Kv.ModRevision != w.next {
			c.t.Fatalf("watcher %d: revision %d, want %d", r.WatchId, e.Kv.ModRevision, w.next)
		}
		w.next++
	}
}

// Each watcher gets every event once and in order, until its client or a compaction of its next event cancels it.
func TestWatchersMissNothingAcrossPausesCompactionsAndBreaks(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	member := startMember(t)
	upstream := startRelay(t, member)
	p, address := startProxy(t, upstream.address, nil)
	writer, created := connect(t, member), map[*modelWatcher]bool{}
	var clients []*modelClient
	for range 3 {
		clients = append(clients, &modelClient{watchCall: openWatch(t, address), watchers: map[int64]*modelWatcher{}})
	}
	now, compacted := put(t, writer, "k", "first"), int64(0)
	for range 500 {
		c := clients[random.IntN(len(clients))]
		switch n := random.IntN(100); {
		case n < 8:
			c.add(random, now)
		case n < 12:
			c.cancel(c.lastID - random.Int64N(5))
		case n < 18:
			c.requestProgress()
		case n < 24:
			c.readUpTo(now-random.Int64N(10), created)
		case n < 26:
			upstream.cut()
		case n < 28:
			if revision := now - random.Int64N(10); revision > compacted {
				_, err := writer.Compact(patient(t), revision)
				check(t, err)
				compacted = revision
			}
		case n < 40:
			now = put(t, writer, fmt.Sprint("k", random.IntN(20)), bulk[:random.IntN(len(bulk))])
		default:
			now = put(t, writer, fmt.Sprint("k", random.IntN(20)), "x")
		}
	}
	for _, c := range clients {
		c.readUpTo(now, created)
		for id := range c.watchers {
			c.cancel(id)
		}
		c.readUpTo(now, created)
	}
	wait.For(t, "the end of all feeds", func() bool { return p.hub.feeds() == 0 })
}
