package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit/history"
	"sluice/tests/testkit/traffic"
)

// The observer records every change below observedPrefix. It watches on all members at once, so that it has seen a
// revision before any compaction can remove it.
const (
	observedPrefix = "/observed/"
	registerPrefix = observedPrefix + "registers/"
)

// observed is guarded by sim.mu.
type observed struct {
	through    int64 // the revision up to which it is complete
	byRevision map[int64][]history.Change
	registers  []history.Change     // without registerPrefix
	deletedAt  map[string]time.Time // when each key was first seen to be deleted
	watchers   []*watcher
}

func (s *sim) observedThrough() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.observed.through
}

func (s *sim) startObserver(ctx context.Context, running *sync.WaitGroup) {
	s.observed = observed{byRevision: map[int64][]history.Change{}, deletedAt: map[string]time.Time{}}
	running.Go(func() {
		s.forEachNode(ctx, func(ctx context.Context, n *node) {
			for ok := true; ok; ok = sleep(ctx, 100*time.Millisecond) {
				create := prefixWatch(observedPrefix, s.observedThrough()+1)
				_ = watch(ctx, s.office.to(n), create, func(r *pb.WatchResponse) error {
					s.locked(func() { s.observe(n, traffic.WatchResponse(r).Changes) })
					return cancellation(r)
				})
			}
		})
	})
}

func (s *sim) observe(from *node, changes []history.Change) {
	o := &s.observed
	for len(changes) > 0 {
		revision, n := changes[0].Revision, 1
		for n < len(changes) && changes[n].Revision == revision {
			n++
		}
		group := changes[:n]
		changes = changes[n:]
		if revision <= o.through {
			if !slices.Equal(group, o.byRevision[revision]) {
				s.fail(membersAgree, "%s sends %+v, but another member has sent %+v", from, group, o.byRevision[revision])
			}
			continue
		}
		o.through, o.byRevision[revision] = revision, group
		for _, c := range group {
			if key, ok := strings.CutPrefix(c.Key, registerPrefix); ok {
				c.Key = key
				o.registers = append(o.registers, c)
			} else if c.Delete && o.deletedAt[c.Key].IsZero() {
				o.deletedAt[c.Key] = time.Now()
			}
		}
	}
}

func prefixWatch(prefix string, from int64) *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{
		Key: []byte(prefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix)),
		StartRevision: from, ProgressNotify: true,
	}
}

// watch passes every response of one watcher to got, until got returns an error or the stream ends. It speaks the
// protocol itself, because etcd's client would hide what the server has sent.
func watch(ctx context.Context, c conn, create *pb.WatchCreateRequest, got func(*pb.WatchResponse) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewWatchClient(c).Watch(ctx)
	if err == nil {
		err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	}
	for err == nil {
		var response *pb.WatchResponse
		response, err = stream.Recv()
		if err == nil {
			err = got(response)
		}
	}
	return err
}

var errCanceled = errors.New("the watcher was cancelled")

func cancellation(r *pb.WatchResponse) error {
	if r.Canceled {
		return fmt.Errorf("%w: %s, compacted at %d", errCanceled, r.CancelReason, r.CompactRevision)
	}
	return nil
}
