package traffic

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit/history"
)

// archive collects all changes from revision 1 on, over reconnects and whatever members there are.
func (t *Traffic) archive(ctx context.Context) {
	next := int64(1)
	for ctx.Err() == nil {
		t.follow(ctx, t.cfg.Archive, "", next, func(r history.WatchResponse) {
			t.mu.Lock()
			for _, c := range r.Changes {
				if c.Revision >= next {
					t.changes = append(t.changes, c)
				}
			}
			t.mu.Unlock()
			if n := len(r.Changes); n > 0 {
				next = r.Changes[n-1].Revision + 1
			}
		})
	}
}

func (t *Traffic) archived(rev int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return rev < 2 || len(t.changes) > 0 && t.changes[len(t.changes)-1].Revision >= rev
}

// seen is how far a watcher of one key, or of all when it is empty, has come.
type seen struct {
	key      string
	revision int64
}

// Watched returns a revision that every watch has passed. A compaction up to it cancels none of them.
func (t *Traffic) Watched() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	rev := t.lastArchived()
	for _, s := range t.seen {
		rev = min(rev, s.revision)
	}
	for _, before := range t.leased {
		rev = min(rev, before)
	}
	return rev
}

// lastArchived returns the newest revision in the archive. The caller holds mu.
func (t *Traffic) lastArchived() int64 {
	if len(t.changes) == 0 {
		return 0
	}
	return t.changes[len(t.changes)-1].Revision
}

// keepHistory holds Watched back for the watch of a lease's key, until release is called.
func (t *Traffic) keepHistory(key string) (release func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leased[key] = t.lastArchived()
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.leased, key)
	}
}

// furthest is the highest revision that any watcher has seen, at least rev.
func (t *Traffic) furthest(rev int64) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.seen {
		rev = max(rev, s.revision)
	}
	return rev
}

// watched says whether all watchers have got their last change up to rev. The archive has come that far.
func (t *Traffic) watched(rev int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := map[string]int64{}
	for _, c := range t.changes {
		if c.Revision <= rev {
			last[""], last[c.Key] = c.Revision, c.Revision
		}
	}
	for _, s := range t.seen {
		if s.revision < last[s.key] {
			return false
		}
	}
	return true
}

// watch records one watch of a member after the other, each from where the one before ended.
func (t *Traffic) watch(ctx context.Context, c *clientv3.Client, s *seen) {
	from := int64(1)
	for ctx.Err() == nil {
		w := history.Watch{Key: s.key, From: from}
		t.follow(ctx, c, s.key, from, func(r history.WatchResponse) {
			w.Responses = append(w.Responses, r)
			if n := len(r.Changes); n > 0 {
				from = r.Changes[n-1].Revision + 1
				t.mu.Lock()
				s.revision = from - 1
				t.mu.Unlock()
			}
		})
		w.Cut = ctx.Err() == nil
		t.recorder.Watch(w)
	}
}

// follow watches from a revision on until the stream ends or the server ends the watch. It speaks the protocol
// itself: the stock client resumes and filters, and what the server sent is to be judged.
func (t *Traffic) follow(
	ctx context.Context, c *clientv3.Client, key string, from int64, got func(history.WatchResponse),
) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := follow(ctx, c, key, from, got)
	if err != nil && ctx.Err() == nil {
		t.pause(ctx)
	}
}

var errCanceled = errors.New("the server canceled the watch")

func follow(
	ctx context.Context, c *clientv3.Client, key string, from int64, got func(history.WatchResponse),
) error {
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: []byte(key), StartRevision: from, ProgressNotify: true}
	if key == "" {
		create.Key, create.RangeEnd = []byte{0}, []byte{0}
	}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	if err := stream.Send(request); err != nil {
		return err
	}
	for {
		r, err := stream.Recv()
		switch {
		case err != nil:
			return err
		case r.Canceled:
			return errCanceled
		case !r.Created:
			got(WatchResponse(r))
		}
	}
}

// pause keeps a refused watch from asking again at once.
func (t *Traffic) pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(50 * time.Millisecond):
	}
}

// WatchResponse converts a response with events, or a progress notification.
func WatchResponse(r *pb.WatchResponse) history.WatchResponse {
	out := history.WatchResponse{Revision: r.Header.Revision, Progress: len(r.Events) == 0}
	for _, ev := range r.Events {
		out.Changes = append(out.Changes, history.Change{
			Revision: ev.Kv.ModRevision, Key: string(ev.Kv.Key), Value: string(ev.Kv.Value),
			Create: ev.Kv.CreateRevision, Version: ev.Kv.Version, Delete: ev.Type == mvccpb.Event_DELETE,
		})
	}
	return out
}
