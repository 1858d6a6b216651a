// Package traffic is clients of a cluster that write, read, watch and hold leases while the cluster is
// disturbed, and record what they see for tests/testkit/history to judge.
//
// Each client talks to one member, through stock etcd clients, so that every member's answers are judged. An
// operation that failed is recorded as of unknown outcome: the error may have been made anywhere.
package traffic

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit/history"
)

// Config of the clients.
type Config struct {
	// Clients of one member each; all and more of them may talk to the same member.
	Clients []*clientv3.Client
	// Archive is a client of all members: it collects the changes.
	Archive  *clientv3.Client
	Keys     int           // written by all, at least 1
	Interval time.Duration // from one operation of a client to its next
	Timeout  time.Duration // of one operation
	Leases   int           // held at once
	LeaseTTL int64         // seconds
	Seed     uint64
}

// Traffic is the running clients.
type Traffic struct {
	// Fixed at Start.
	cfg   Config
	began time.Time

	recorder history.Recorder
	values   atomic.Int64
	done     atomic.Int64 // operations that succeeded

	mu      sync.Mutex // guards all below: the archivist, the watchers and the lease holders write
	changes []history.Change
	seen    []seen // of each watcher
	faults  []error
	leased  map[string]int64 // for the key of each current lease, a revision before its put

	clients, watchers, archivist      sync.WaitGroup
	quit, quitWatchers, quitArchivist context.CancelFunc
}

// Start begins with clients, watchers and lease holders, whose own contexts end with ctx. The store must
// be at revision 1.
func Start(ctx context.Context, cfg Config) *Traffic {
	t := &Traffic{cfg: cfg, began: time.Now(), leased: map[string]int64{}}
	watching, quitWatchers := context.WithCancel(ctx)
	working, quit := context.WithCancel(ctx)
	archiving, quitArchivist := context.WithCancel(ctx)
	t.quit, t.quitWatchers, t.quitArchivist = quit, quitWatchers, quitArchivist
	t.archivist.Go(func() { t.archive(archiving) })
	t.seen = make([]seen, 2*len(cfg.Clients))
	for i, c := range cfg.Clients {
		t.clients.Go(func() { t.work(working, i, c) })
		t.watchers.Go(func() { t.watch(watching, c, &t.seen[2*i]) })
		t.seen[2*i+1].key = Key(i % cfg.Keys)
		t.watchers.Go(func() { t.watch(watching, c, &t.seen[2*i+1]) })
	}
	for i := range cfg.Leases {
		t.clients.Go(func() { t.hold(working, i) })
	}
	return t
}

// Done is how many operations have succeeded.
func (t *Traffic) Done() int64 { return t.done.Load() }

// Report is what a run has left to judge.
type Report struct {
	Operations []history.Operation
	Watches    []history.Watch
	Changes    []history.Change // from revision 2 on
	Last       int64            // the store's revision after the last operation; leases may have ended since
}

// Stop ends the clients, waits until the watches have seen the last revision, for at most patience, and
// returns what was recorded. The cluster must be whole again.
func (t *Traffic) Stop(ctx context.Context, patience time.Duration) (Report, error) {
	t.quit()
	t.clients.Wait()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	last, err := t.lastRevision(ctx)
	if err == nil {
		err = t.settle(ctx, last)
	}
	t.quitWatchers()
	t.watchers.Wait()
	if err == nil {
		err = t.await(ctx, t.furthest(last)) // what any watch has seen
	}
	t.quitArchivist()
	t.archivist.Wait()
	r := Report{Last: last}
	r.Operations, r.Watches = t.recorder.Taken()
	t.mu.Lock()
	defer t.mu.Unlock()
	r.Changes = t.changes
	if err == nil && len(t.faults) > 0 {
		err = t.faults[0]
	}
	return r, err
}

// settle waits until the archive and all watches have come to rev. Whoever has not come so far when ctx ends is
// found by Judge.
func (t *Traffic) settle(ctx context.Context, rev int64) error {
	if err := t.await(ctx, rev); err != nil {
		return err
	}
	for !t.watched(rev) && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

// await waits until the archive has come to rev.
func (t *Traffic) await(ctx context.Context, rev int64) error {
	for !t.archived(rev) {
		if ctx.Err() != nil {
			return fmt.Errorf("the archive has not come to revision %d: %w", rev, ctx.Err())
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil
}

func (t *Traffic) lastRevision(ctx context.Context) (int64, error) {
	for {
		call, cancel := context.WithTimeout(ctx, t.cfg.Timeout)
		r, err := t.cfg.Archive.Get(call, "k")
		cancel()
		if err == nil {
			return r.Header.Revision, nil
		}
		if ctx.Err() != nil {
			return 0, fmt.Errorf("read the last revision: %w", err)
		}
	}
}

// Judge returns an error unless everything that the report holds is as etcd promises.
func (r Report) Judge(patience time.Duration) error {
	if err := history.Durable(r.Operations, r.Changes, 0); err != nil {
		return err
	}
	for _, w := range r.Watches {
		until := r.Last
		if w.Cut {
			until = 0
		}
		if err := history.Watched(w, r.Changes, until); err != nil {
			return err
		}
	}
	return history.Linearizable(r.Operations, r.Changes, patience)
}

func (t *Traffic) now() int64       { return int64(time.Since(t.began)) }
func (t *Traffic) value() string    { return fmt.Sprint("v", t.values.Add(1)) }
func (t *Traffic) report(err error) { t.mu.Lock(); t.faults = append(t.faults, err); t.mu.Unlock() }

// work is one client: operations of all kinds, one after the other.
func (t *Traffic) work(ctx context.Context, id int, c *clientv3.Client) {
	mix := Mix{Rand: rand.New(rand.NewPCG(t.cfg.Seed, uint64(id))), Keys: t.cfg.Keys, Value: t.value}
	pace := time.NewTicker(t.cfg.Interval)
	defer pace.Stop()
	for {
		select {
		case <-pace.C:
		case <-ctx.Done():
			return
		}
		o := history.Operation{Client: id, Request: mix.Next(), Call: t.now()}
		call, cancel := context.WithTimeout(ctx, t.cfg.Timeout)
		answer, err := mix.Do(call, c, o.Request)
		cancel()
		o.Return = t.now()
		if err == nil {
			o.Outcome, o.Response = history.Known, answer
			t.done.Add(1)
		} else if o.Request.Kind == history.Get {
			continue
		}
		t.recorder.Operation(o)
	}
}
