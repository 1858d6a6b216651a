package trial

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"sluice/internal/sleep"
)

// watcher keeps a gRPC watch open on one member, and measures how long its events take. The trial opens no JSON watch:
// that is a call within the member, which changes how the member drains at a stop.
type watcher struct {
	mu       sync.Mutex
	next     chan struct{} // closed by the next event; nil if nobody waits
	open     bool
	revision int64         // up to which the open stream has delivered
	owed     []write       // acknowledged, and not yet delivered by the open stream
	longest  time.Duration // of the writes that are no longer owed
}

type write struct {
	revision     int64
	acknowledged time.Time
}

// run watches until ctx ends. When a stream ends, the next one starts at the member's current revision.
func (w *watcher) run(ctx context.Context, client *clientv3.Client) {
	for w.follow(ctx, client); sleep.For(ctx, period); {
		w.follow(ctx, client)
	}
}

func (w *watcher) follow(ctx context.Context, client *clientv3.Client) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(client.ActiveConnection()).Watch(ctx, grpc.WaitForReady(true))
	if err != nil || stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte(writtenKey)},
	}}) != nil {
		return
	}
	defer w.ended()
	for response, err := stream.Recv(); err == nil && !response.Canceled; response, err = stream.Recv() {
		w.received(response)
	}
}

func (w *watcher) received(response *pb.WatchResponse) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if response.Created {
		w.open, w.revision = true, response.Header.Revision
	}
	if len(response.Events) == 0 {
		return
	}
	w.revision = response.Events[len(response.Events)-1].Kv.ModRevision
	w.settle(w.revision)
	if w.next != nil {
		close(w.next)
		w.next = nil
	}
}

// ended stops the clock, because a client whose stream has ended moves to another member.
func (w *watcher) ended() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open = false
	w.settle(math.MaxInt64)
}

// settle records the delays of the writes up to a revision. The caller holds mu.
func (w *watcher) settle(revision int64) {
	w.owed = slices.DeleteFunc(w.owed, func(owed write) bool {
		if owed.revision > revision {
			return false
		}
		w.longest = max(w.longest, time.Since(owed.acknowledged))
		return true
	})
}

// expect starts the clock for a write that any member has just acknowledged.
func (w *watcher) expect(revision int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.open && revision > w.revision {
		w.owed = append(w.owed, write{revision, time.Now()})
	}
}

func (w *watcher) resetDelay() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.longest = 0
}

// longestDelay includes the events that have not arrived yet.
func (w *watcher) longestDelay() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.settle(math.MaxInt64)
	return w.longest
}

// wait waits for the next event.
func (w *watcher) wait(ctx context.Context) error {
	w.mu.Lock()
	if w.next == nil {
		w.next = make(chan struct{})
	}
	next := w.next
	w.mu.Unlock()
	select {
	case <-next:
		return nil
	case <-ctx.Done():
		return errors.New("no event arrived")
	}
}
