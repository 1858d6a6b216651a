package shapes

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/bench/load/loop"
)

// firstRevision is the revision of a new member's first change.
const firstRevision = 2

func watchShapes() []shape {
	return []shape{
		constant("watch-keys", "put beside N watchers of other keys", 500, idleWatchers(watchKey)),
		constant("watch-ranges", "put beside N watchers of other ranges", 500, idleWatchers(watchPrefix)),
		constant("watch-streams", "open N streams with a watcher each", 300, manyStreams),
		constant("watch-fan-out", "deliver an event to one of N watchers of a key", 100, fanOut),
		constant("watch-churn", "create and cancel a watcher beside N of the same key", 500, churn),
		constant("watch-progress", "request progress on a stream with N watchers", 500, progress),
		constant("watch-resume", "resume a watcher of one key, N revisions back", 1000, resumeKeys),
		constant("watch-resume-range", "the same for a prefix of 5 N keys", 1000, resumeRange),
		constant("watch-replay", "replay one of N changes of a key, with previous values", 1000, replay),
	}
}

func watchFirstKey(int) *pb.WatchCreateRequest { return watchKey(key(0), 0) }

func idleWatchers(watch func(string, int64) *pb.WatchCreateRequest) func(context.Context, *session, int) error {
	return func(ctx context.Context, s *session, n int) error {
		_, err := s.watchers(ctx, n, func(i int) *pb.WatchCreateRequest { return watch(key(2*i), 0) })
		if err != nil {
			return err
		}
		return s.repeat(ctx, clients, s.put(func(i int) string { return key(2*loop.Scatter(i, n) + 1) }))
	}
}

func manyStreams(ctx context.Context, s *session, n int) error {
	return s.measureAll(ctx, n, func(_ context.Context, i int) error { // the streams outlive the operations
		_, err := s.watchers(ctx, 1, func(int) *pb.WatchCreateRequest { return watchKey(key(i), 0) })
		return err
	})
}

func fanOut(ctx context.Context, s *session, n int) error {
	w, err := s.watchers(ctx, n, watchFirstKey)
	if err != nil {
		return err
	}
	puts := scaled(30_000, s.factor)/n + 1
	return s.measure(ctx, func() (int, error) {
		return puts * n, loop.Parallel(ctx, 1, puts, func(ctx context.Context, _ int) error {
			if err := s.put(key)(ctx, 0); err != nil {
				return err
			}
			return w.awaitEvents(n)
		})
	})
}

func churn(ctx context.Context, s *session, n int) error {
	w, err := s.watchers(ctx, n, watchFirstKey)
	if err != nil {
		return err
	}
	return s.repeat(ctx, 1, func(_ context.Context, i int) error {
		id, err := w.create(watchFirstKey(i))
		if err != nil {
			return err
		}
		return w.cancel(id)
	})
}

func progress(ctx context.Context, s *session, n int) error {
	w, err := s.watchers(ctx, n, func(i int) *pb.WatchCreateRequest { return watchKey(key(i), 0) })
	if err != nil {
		return err
	}
	request := &pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
	}
	return s.repeat(ctx, 1, func(context.Context, int) error {
		resp, err := w.call(request)
		if err != nil {
			return err
		}
		return expect("the ID of the progress notification", resp.WatchId, -1)
	})
}

// catchUp measures n watchers that start one after the other, until they have received so many old events in all.
func (s *session) catchUp(ctx context.Context, n, events int, request watchRequest) error {
	return s.measure(ctx, func() (int, error) {
		w, err := s.watchers(ctx, n, request)
		if err != nil {
			return 0, err
		}
		return events, w.awaitEvents(events)
	})
}

// resume measures watchers that receive one old event each.
func (s *session) resume(ctx context.Context, request watchRequest) error {
	n := scaled(1500, s.factor)
	return s.catchUp(ctx, n, n, request)
}

func resumeKeys(ctx context.Context, s *session, n int) error {
	if err := loop.Parallel(ctx, 4*clients, n, s.put(key)); err != nil {
		return err
	}
	return s.resume(ctx, func(i int) *pb.WatchCreateRequest {
		return watchKey(key(loop.Scatter(i, n)), firstRevision)
	})
}

func resumeRange(ctx context.Context, s *session, n int) error {
	if err := s.fill(ctx, 5*n, key); err != nil {
		return err
	}
	change, err := s.Put(ctx, key(n), smallValue)
	if err != nil {
		return err
	}
	others := s.put(func(i int) string { return fmt.Sprint("/other/", i) })
	if err := loop.Parallel(ctx, 4*clients, n, others); err != nil {
		return err
	}
	return s.resume(ctx, func(int) *pb.WatchCreateRequest { return watchPrefix(prefix, change.Header.Revision) })
}

func replay(ctx context.Context, s *session, n int) error {
	if err := loop.Parallel(ctx, 4*clients, n, s.put(always(key(0)))); err != nil {
		return err
	}
	request := watchKey(key(0), firstRevision)
	request.PrevKv = true
	return s.catchUp(ctx, 1, n, func(int) *pb.WatchCreateRequest { return request })
}
