package fleet

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/internal/sleep"
)

// progressPeriod is the least time between two progress requests of an API server's watch.
const progressPeriod = 100 * time.Millisecond

// watchCache lets gets wait until one watch stream has reached their revision, as in Kubernetes 1.38.
type watchCache struct {
	ended   <-chan struct{} // closed with the stream
	waiting atomic.Int32
	wake    chan struct{} // capacity 1: a get has begun to wait

	mu       sync.Mutex
	revision int64
	advanced chan struct{} // closed when revision changes; nil if no get has waited since
}

func (c *watchCache) advance(revision int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.revision = max(c.revision, revision)
	if c.advanced != nil {
		close(c.advanced)
		c.advanced = nil
	}
}

// behind returns nil if the cache has reached revision, and otherwise a channel that signals its next advance.
func (c *watchCache) behind(revision int64) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.revision >= revision {
		return nil
	}
	if c.advanced == nil {
		c.advanced = make(chan struct{})
	}
	return c.advanced
}

// await reports whether the cache reaches revision before its stream ends.
func (c *watchCache) await(ctx context.Context, revision int64) (bool, error) {
	c.waiting.Add(1)
	defer c.waiting.Add(-1)
	for advanced := c.behind(revision); advanced != nil; advanced = c.behind(revision) {
		select {
		case c.wake <- struct{}{}:
		default:
		}
		select {
		case <-advanced:
		case <-c.ended:
			return false, nil
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	return true, nil
}

// requestProgress sends progress requests while gets wait, until the stream ends.
func (c *watchCache) requestProgress(ctx context.Context, stream pb.Watch_WatchClient) {
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
		ProgressRequest: &pb.WatchProgressRequest{},
	}}
	for {
		select {
		case <-c.wake:
		case <-ctx.Done():
			return
		}
		for c.waiting.Load() > 0 {
			if stream.Send(request) != nil || !sleep.For(ctx, progressPeriod) {
				return // the receiver reports the stream's error
			}
		}
	}
}

// getFromCache reads the store's revision and waits for the watch. It reports false if there is no watch cache.
func (s *store) getFromCache(ctx context.Context, q request) (served bool, _ error) {
	c := s.caches[q.apiServer][q.resource].Load()
	if c == nil {
		return false, nil
	}
	read := &pb.RangeRequest{Key: []byte(s.session.Prefix + q.resource.String()), Limit: 1}
	resp, err := pb.NewKVClient(s.conn(q.apiServer, q.resource)).Range(ctx, read, s.options...)
	if err != nil {
		return false, err
	}
	return c.await(ctx, resp.GetHeader().GetRevision())
}
