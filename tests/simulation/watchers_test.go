package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit/history"
	"sluice/tests/testkit/traffic"
)

// watcher follows one of the shared keys or all of them, through one member after another.
type watcher struct {
	key  string // empty for all
	next int64  // the first revision that it has not seen; guarded by sim.mu
}

func (s *sim) startWatchers(ctx context.Context, running *sync.WaitGroup) {
	for id := range s.watchers {
		r, d := s.newClient(fmt.Sprint("watcher ", id)), s.dice("watcher %d", id)
		w := &watcher{key: pick(d, "", traffic.Key(d.IntN(registerKeys))), next: 1}
		s.locked(func() { s.observed.watchers = append(s.observed.watchers, w) })
		absence := pick(d, retryPause, 5*time.Second)
		running.Go(func() {
			for ok := true; ok; ok = sleep(ctx, upTo(d, absence)) {
				s.follow(ctx, r.anyMember(), w)
			}
		})
	}
}

// follow records one watch. After a compaction, the next one begins with what is left.
func (s *sim) follow(ctx context.Context, c conn, w *watcher) {
	record := history.Watch{Key: w.key, From: w.next}
	create := prefixWatch(registerPrefix, w.next)
	if w.key != "" {
		create.Key, create.RangeEnd = []byte(registerPrefix+w.key), nil
	}
	_ = watch(ctx, c, create, func(r *pb.WatchResponse) error {
		next := max(w.next, r.CompactRevision)
		if !r.Created && !r.Canceled {
			response := traffic.WatchResponse(r)
			for i := range response.Changes {
				change := &response.Changes[i]
				change.Key, next = strings.TrimPrefix(change.Key, registerPrefix), change.Revision+1
			}
			record.Responses = append(record.Responses, response)
			if response.Progress {
				s.count(countProgress, 1)
			}
			s.count(countEvents, len(response.Changes))
		}
		s.locked(func() { w.next = next })
		return cancellation(r)
	})
	record.Cut = ctx.Err() == nil
	s.recorder.Watch(record)
}

// awaitWatchers returns the current revision, once the observer and all watchers have reached it.
func (s *sim) awaitWatchers() (last int64) {
	s.insist("write the last revision", func(ctx context.Context) (err error) {
		last, err = s.office.anyMember().put(ctx, observedPrefix+"last", "")
		return err
	})
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(retryPause) {
		var stale string
		s.locked(func() { stale = s.observed.stale(last) })
		if stale == "" {
			return last
		}
		if time.Now().After(deadline) {
			s.fail(neverStale, "%s", stale)
		}
	}
}

// stale describes a watcher that lacks a change up to last, if there is one.
func (o *observed) stale(last int64) string {
	if o.through < last {
		return fmt.Sprintf("the observer is at revision %d of %d", o.through, last)
	}
	for _, w := range o.watchers {
		i := slices.IndexFunc(o.registers, func(c history.Change) bool {
			return c.Revision >= w.next && (w.key == "" || w.key == c.Key)
		})
		if i >= 0 {
			return fmt.Sprintf("the watcher of %q lacks %+v", w.key, o.registers[i])
		}
	}
	return ""
}
