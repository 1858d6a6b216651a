//go:build integration || long

package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/internal/text"
	"sluice/tests/testkit/history"
)

const loadInterval = 500 * time.Millisecond

// write is an acknowledged put. Each key is written once, with itself as its value.
type write struct {
	key, cluster string
	revision     int64
}

// load is the clients. Only the operator starts and stops it.
type load struct {
	t        *testing.T
	probe    signal // that tells them whether a member is ready
	machines []*machine
	cancel   context.CancelFunc // nil while it is paused
	clients  sync.WaitGroup
	keys     atomic.Int64

	mu      sync.Mutex
	earlier []write // that must have survived a restore or a forced start
	writes  []write // since then
	floor   int64   // the highest revision before then
}

func newLoad(t *testing.T, s signal) *load {
	l := &load{t: t, probe: readyz}
	if s == health || s == grpcHealth {
		l.probe = s
	}
	t.Cleanup(l.pause)
	return l
}

func (l *load) include(m *machine) {
	l.machines = append(l.machines, m)
	if l.cancel != nil {
		l.resume()
	}
}

func (l *load) pause() {
	if l.cancel != nil {
		l.cancel()
	}
	l.clients.Wait()
	l.cancel = nil
}

func (l *load) resume() {
	l.pause()
	ctx, cancel := context.WithCancel(l.t.Context())
	l.cancel = cancel
	for _, m := range l.machines {
		l.clients.Go(func() {
			for truthful := time.Now(); ctx.Err() == nil; time.Sleep(loadInterval) {
				if err := l.checkReady(ctx, m); err == nil || ctx.Err() != nil {
					truthful = time.Now()
				} else if time.Since(truthful) > lagMax {
					l.t.Error(err)
					return
				}
			}
		})
	}
}

// checkReady is check 2. As in etcd, only /health reports NOSPACE: the deletes that end it must reach the members.
func (l *load) checkReady(ctx context.Context, m *machine) error {
	if !m.gives(ctx, l.probe) {
		return nil
	}
	if err := l.use(ctx, m); err != nil && (l.probe == health || !errors.Is(err, rpctypes.ErrNoSpace)) {
		return fmt.Errorf("check 2: %s passes %s, but %w", m.Name, l.probe, err)
	}
	return nil
}

func (l *load) put(ctx context.Context, c *clientv3.Client) (write, error) {
	key := fmt.Sprint("k", l.keys.Add(1))
	response, err := c.Put(ctx, key, key)
	if err != nil {
		return write{}, fmt.Errorf("a write fails: %w", err)
	}
	w := write{key, text.Hex(response.Header.ClusterId), response.Header.Revision}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = append(l.writes, w)
	return w, nil
}

// use makes every call of m's role.
func (l *load) use(ctx context.Context, m *machine) error {
	return m.call(ctx, func(ctx context.Context, c *clientv3.Client) error {
		if m.role != "voter" {
			if _, err := c.Get(ctx, "k"); err != nil {
				return fmt.Errorf("a read fails: %w", err)
			}
			if r := <-c.Watch(ctx, "k", clientv3.WithCreatedNotify()); !r.Created {
				return fmt.Errorf("a watch fails: %w", cmp.Or(r.Err(), ctx.Err()))
			}
			return nil
		}
		w, err := l.put(ctx, c)
		if err != nil {
			return err
		}
		if got, err := c.Get(ctx, w.key); err != nil || got.Count != 1 {
			return errors.Join(errors.New("a read fails"), err)
		}
		if r := <-c.Watch(ctx, w.key, clientv3.WithRev(w.revision)); len(r.Events) != 1 {
			return fmt.Errorf("a watch fails: %w", cmp.Or(r.Err(), ctx.Err()))
		}
		lease, err := c.Grant(ctx, 600)
		if err == nil {
			_, err = c.KeepAliveOnce(ctx, lease.ID)
		}
		if err != nil {
			return fmt.Errorf("a lease fails: %w", err)
		}
		return nil
	})
}

func (l *load) acknowledged() []write {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Concat(l.earlier, l.writes)
}

// cluster returns the ID of the cluster that has acknowledged the last write.
func (l *load) cluster() string {
	writes := l.acknowledged()
	return writes[len(writes)-1].cluster
}

// newTimeline notes a restore or a forced start, which must keep the writes up to a revision. The load is paused.
func (l *load) newTimeline(kept int64) {
	for _, w := range l.writes {
		l.floor = max(l.floor, w.revision)
	}
	l.earlier, l.writes, l.floor = l.acknowledged(), nil, max(l.floor, kept)
	l.giveUp(kept)
}

// giveUp accepts the loss of the earlier timelines' writes after a revision.
func (l *load) giveUp(after int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.earlier = slices.DeleteFunc(l.earlier, func(w write) bool { return w.revision > after })
}

// keepCluster accepts the loss of the writes to other clusters. The load is paused.
func (l *load) keepCluster(id string) {
	l.writes = slices.DeleteFunc(l.writes, func(w write) bool { return w.cluster != id })
}

// resumeTimeline gives up the writes to a cluster, and returns to the timeline that it interrupted at a revision. The
// load is paused.
func (l *load) resumeTimeline(revision int64, abandoned string) {
	l.earlier = slices.DeleteFunc(l.earlier, func(w write) bool { return w.cluster == abandoned })
	l.floor = revision
}

// abandonTimeline accepts the loss of the current timeline's writes. The load is paused.
func (l *load) abandonTimeline() { l.writes = nil }

func changeOf(kv *mvccpb.KeyValue) history.Change {
	return history.Change{
		Revision: kv.ModRevision, Key: string(kv.Key), Value: string(kv.Value),
		Create: kv.CreateRevision, Version: kv.Version,
	}
}

// judge compares the current timeline's writes with a member's keys and events. The load is paused.
func (l *load) judge(ctx context.Context, c *clientv3.Client) (revision int64, err error) {
	var ops []history.Operation
	for _, w := range l.writes {
		if w.revision <= l.floor {
			return 0, fmt.Errorf("%s has revision %d, although clients have seen %d", w.key, w.revision, l.floor)
		}
		ops = append(ops, history.Operation{
			Request:  history.Request{Kind: history.Put, Then: []history.Write{{Key: w.key, Value: w.key}}},
			Response: history.Response{Revision: w.revision}, Outcome: history.Known,
		})
	}
	stored, err := c.Get(ctx, "k", clientv3.WithPrefix(), clientv3.WithMinModRev(l.floor+1),
		clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortAscend))
	if err != nil || len(stored.Kvs) == 0 {
		return 0, cmp.Or(err, errors.New("the timeline has no write"))
	}
	var changes []history.Change
	for _, kv := range stored.Kvs {
		changes = append(changes, changeOf(kv))
	}
	seen, revision := history.Watch{From: changes[0].Revision}, stored.Header.Revision
	for r := range c.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithRev(seen.From)) {
		response := history.WatchResponse{Revision: r.Header.GetRevision()}
		for _, e := range r.Events {
			response.Changes = append(response.Changes, changeOf(e.Kv))
		}
		seen.Responses = append(seen.Responses, response)
		if n := len(r.Events); n > 0 && r.Events[n-1].Kv.ModRevision >= revision {
			break
		}
	}
	return revision, errors.Join(history.Durable(ops, changes, seen.From-1), history.Watched(seen, changes, revision))
}
