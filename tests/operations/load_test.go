//go:build integration || long

package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
)

// write is an acknowledged put of a key that is written once, with its name as value.
type write struct {
	key      string
	revision int64
	lease    clientv3.LeaseID
}

// target is one member under load.
type target struct {
	url       string
	app, root *clientv3.Client
	writes    []write // owned by the member's writer until the load stops
	count     atomic.Int64
}

// load writes through every member, renews, revokes and abandons leases, and keeps comparing hashes.
type load struct {
	t        *testing.T
	targets  []*target
	lease    clientv3.LeaseID // renewed throughout
	stop     func()
	revision atomic.Int64 // of a recent write
	compared atomic.Int64 // hash comparisons that included every member
	renewed  atomic.Int64
	churned  atomic.Int64
	failures sync.Map // the last error of each part, by its counter
}

func startLoad(t *testing.T, c *process.Cluster) *load {
	t.Helper()
	l := &load{t: t}
	for _, d := range c.Members {
		l.targets = append(l.targets, &target{url: d.Client, app: connect(t, "app", d), root: connect(t, "root", d)})
	}
	all := connect(t, "app", c.Members...)
	var lost error
	lastRenewal := time.Now()
	lease, err := all.Grant(bounded(t), 30)
	check(t, err)
	l.lease = lease.ID
	l.revision.Store(lease.Revision)

	ctx, cancel := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	l.stop = func() { cancel(); workers.Wait() }
	t.Cleanup(l.stop)
	// Requests may fail while a member restarts. awaitProgress checks that each kind succeeds again.
	repeat := func(pause time.Duration, successes *atomic.Int64, step func(ctx context.Context, n int) error) {
		workers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				attempt, done := context.WithTimeout(ctx, attemptTimeout)
				err := step(attempt, n)
				if err == nil {
					successes.Add(1)
				} else {
					l.failures.Store(successes, err)
				}
				done()
				time.Sleep(pause)
			}
		})
	}
	for _, m := range l.targets {
		repeat(2*time.Millisecond, &m.count, func(ctx context.Context, n int) error { return l.write(ctx, m, n) })
	}
	repeat(20*time.Millisecond, &l.compared, func(ctx context.Context, _ int) error { return l.compareHashes(ctx) })
	repeat(20*time.Millisecond, &l.churned, func(ctx context.Context, n int) error { return churnLease(ctx, all, n) })
	repeat(20*time.Millisecond, &l.renewed, func(ctx context.Context, _ int) error {
		sent := time.Now()
		_, err := all.KeepAliveOnce(ctx, l.lease)
		switch {
		case err == nil:
			lastRenewal = sent
		case errors.Is(err, rpctypes.ErrLeaseNotFound) && lost == nil:
			lost = fmt.Errorf("the lease of 30 s was gone %v after its last renewal", time.Since(lastRenewal))
		}
		return cmp.Or(lost, err)
	})
	return l
}

func (l *load) write(ctx context.Context, m *target, n int) error {
	w := write{key: fmt.Sprintf("key/%s/%d", m.url, n)}
	if n%10 == 0 {
		w.lease = l.lease
	}
	r, err := m.app.Txn(ctx).
		Then(clientv3.OpPut(w.key, w.key, clientv3.WithLease(w.lease)), clientv3.OpPut("contended", w.key)).Commit()
	if err != nil {
		return err
	}
	w.revision = r.Header.Revision
	m.writes = append(m.writes, w)
	l.revision.Store(w.revision)
	return nil
}

// churnLease attaches a key to a short lease, then revokes the lease or leaves it to expire.
func churnLease(ctx context.Context, c *clientv3.Client, n int) error {
	lease, err := c.Grant(ctx, 2)
	if err != nil {
		return err
	}
	if _, err := c.Put(ctx, fmt.Sprint("brief/", n), "v", clientv3.WithLease(lease.ID)); err != nil || n%2 == 0 {
		return err
	}
	return errOf(c.Revoke(ctx, lease.ID))
}

// compareHashes fails the test if two members differ at a recent revision. It returns an error if a member could not
// be compared.
func (l *load) compareHashes(ctx context.Context) (incomplete error) {
	revision := l.revision.Load()
	var first *pb.HashKVResponse
	for _, m := range l.targets {
		h, err := pb.NewMaintenanceClient(m.root.ActiveConnection()).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
		switch {
		case err != nil:
			incomplete = err
		case first == nil:
			first = h
		case h.CompactRevision != first.CompactRevision:
			incomplete = fmt.Errorf("compact revisions %d and %d", h.CompactRevision, first.CompactRevision)
		case h.Hash != first.Hash:
			l.t.Errorf("hashes differ at revision %d: %v and %v", revision, h, first)
		}
	}
	return incomplete
}

// awaitProgress waits until every part of the load has succeeded repeatedly.
func (l *load) awaitProgress() {
	l.t.Helper()
	counters := map[string]*atomic.Int64{"comparisons": &l.compared, "renewals": &l.renewed, "leases": &l.churned}
	for _, m := range l.targets {
		counters["writes to "+m.url] = &m.count
	}
	want := map[string]int64{}
	for name, counter := range counters {
		want[name] = counter.Load() + 10
	}
	for name, counter := range counters {
		eventually(l.t, func(context.Context) error {
			if got := counter.Load(); got < want[name] {
				last, _ := l.failures.Load(counter)
				return fmt.Errorf("%s stopped at %d; the last error: %v", name, got, last)
			}
			return nil
		})
	}
}

// verify stops the load and checks that every member has every acknowledged write and that abandoned leases expire.
func (l *load) verify() {
	t := l.t
	t.Helper()
	l.stop()
	var acknowledged []write
	for _, m := range l.targets {
		acknowledged = append(acknowledged, m.writes...)
	}
	for _, m := range l.targets {
		r, err := m.app.Get(bounded(t), "key/", clientv3.WithPrefix())
		check(t, err)
		stored := map[write]string{}
		for _, kv := range r.Kvs {
			stored[write{string(kv.Key), kv.ModRevision, clientv3.LeaseID(kv.Lease)}] = string(kv.Value)
		}
		for _, w := range acknowledged {
			if stored[w] != w.key {
				t.Fatalf("%s has lost %+v", m.url, w)
			}
		}
		if _, err := m.app.Put(bounded(t), "z", "v"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Errorf("a forbidden write through %s: %v", m.url, err)
		}
	}
	eventually(t, func(ctx context.Context) error {
		r, err := l.targets[0].app.Get(ctx, "brief/", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		if r.Count > 0 {
			return fmt.Errorf("%d keys have outlived their leases", r.Count)
		}
		l.revision.Store(r.Header.Revision)
		return l.compareHashes(ctx)
	})
	t.Logf("%d acknowledged writes, %d hash comparisons, %d short leases, %d renewals",
		len(acknowledged), l.compared.Load(), l.churned.Load(), l.renewed.Load())
}
