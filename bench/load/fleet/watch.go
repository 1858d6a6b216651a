package fleet

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/internal/sleep"
)

// rewatchPause is the wait before a broken watch is opened again.
const rewatchPause = 200 * time.Millisecond

// watcher is one API server's watch of one resource.
type watcher struct {
	apiServer int
	resource  Resource
	opened    time.Duration
	seen      atomic.Int64 // the revision up to which it has the events
	stop      func()       // ends the watch and waits for that
}

// watch starts a watcher of the events after revision. A watch that breaks counts as a failed request, and resumes.
// Only the watcher's stop ends it, so it outlives the phase that started it.
func (t *trial) watch(ctx context.Context, apiServer int, r Resource, revision int64) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	w := &watcher{apiServer: apiServer, resource: r, opened: t.now(), stop: func() { cancel(); <-done }}
	w.seen.Store(revision)
	t.watchers[apiServer][r] = w
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if err := t.receive(ctx, w); ctx.Err() == nil {
				t.recorder.fail(fmt.Errorf("watch the %s: %w", r, rpctypes.Error(err)))
			}
			_ = sleep.OrError(ctx, rewatchPause) // the loop's condition checks ctx
		}
	}()
}

// receive records the delay of each event until the watch ends.
func (t *trial) receive(ctx context.Context, w *watcher) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(t.store.conn(w.apiServer, w.resource)).Watch(ctx, t.store.options...)
	if err != nil {
		return err
	}
	from, end := t.store.keyRange(w.resource)
	err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{
			Key: from, RangeEnd: end, StartRevision: w.seen.Load() + 1, ProgressNotify: true,
			PrevKv: !t.options.CachedGets,
		},
	}})
	cache := &watchCache{ended: ctx.Done(), wake: make(chan struct{}, 1), revision: w.seen.Load()}
	if t.options.CachedGets {
		t.store.caches[w.apiServer][w.resource].Store(cache)
		defer t.store.caches[w.apiServer][w.resource].Store(nil)
		go cache.requestProgress(ctx, stream)
	}
	for d := new(delivery); err == nil; {
		switch err = stream.RecvMsg(d); {
		case err != nil:
		case d.compacted > 0:
			raise(&w.seen, d.compacted)
			err = rpctypes.ErrCompacted
		case d.canceled:
			err = fmt.Errorf("the server canceled the watch: %s", d.reason)
		default:
			t.recorder.deliver(d.stamps, w.opened, t.now())
			raise(&w.seen, d.revision)
			cache.advance(d.reached())
		}
	}
	return err
}

// awaitEvents waits until every watcher has the acknowledged writes. Without that, a watch that has stalled would
// record no delay at all.
func (t *trial) awaitEvents(ctx context.Context) {
	deadline := time.Now().Add(t.store.session.Timeout)
	for _, watchers := range t.watchers {
		for r, w := range watchers {
			for w.seen.Load() < t.store.written[r].Load() {
				if !sleep.For(ctx, 10*time.Millisecond) {
					return
				}
				if time.Now().After(deadline) {
					t.recorder.fail(fmt.Errorf("watch the %s: events are missing after %v", w.resource,
						t.store.session.Timeout))
					break
				}
			}
		}
	}
}
