//go:build integration || long

package observe

import (
	"context"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/server/rpc/lockpb"
)

func (c *cluster) grant(d *process.Daemon) clientv3.LeaseID {
	c.t.Helper()
	lease, err := c.clients[d.Name].Grant(c.t.Context(), 600)
	if err != nil {
		c.t.Fatal(err)
	}
	return lease.ID
}

// renew renews a new lease once through d.
func (c *cluster) renew(ctx context.Context, d *process.Daemon) {
	c.t.Helper()
	if _, err := c.clients[d.Name].KeepAliveOnce(ctx, c.grant(d)); err != nil {
		c.t.Fatal(err)
	}
}

// lockHeld is how long contend makes its caller wait.
const lockHeld = time.Second

// contend takes a lock through d while another client holds it.
func (c *cluster) contend(ctx context.Context, d *process.Daemon) {
	c.t.Helper()
	client := c.clients[d.Name]
	locks := lockpb.NewLockClient(client.ActiveConnection())
	held, err := locks.Lock(c.t.Context(), &lockpb.LockRequest{Name: []byte("lock"), Lease: int64(c.grant(d))})
	if err != nil {
		c.t.Fatal(err)
	}
	second, acquired := &lockpb.LockRequest{Name: []byte("lock"), Lease: int64(c.grant(d))}, make(chan error, 1)
	go func() {
		_, err := locks.Lock(ctx, second)
		acquired <- err
	}()
	// The waiter watches its predecessor only after it has read the queue.
	watchers := func() float64 {
		metrics, err := d.Scrape(ctx)
		if err != nil {
			c.t.Fatal(err)
		}
		return metrics["etcd_debugging_mvcc_watcher_total"]
	}
	for watchers() == 0 {
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(lockHeld)
	if _, err := locks.Unlock(c.t.Context(), &lockpb.UnlockRequest{Key: held.Key}); err != nil {
		c.t.Fatal(err)
	}
	if err := <-acquired; err != nil {
		c.t.Fatal(err)
	}
}

// below reports whether a member has a span with the given name whose ancestors have the given names, nearest first.
func below(spans []span, d *process.Daemon, name string, ancestors ...string) bool {
	return slices.ContainsFunc(spans, func(s span) bool {
		if s.instance != d.Name || s.name != name {
			return false
		}
		for _, want := range ancestors {
			i := slices.IndexFunc(spans, func(p span) bool { return p.id == s.parent })
			if i < 0 || spans[i].name != want {
				return false
			}
			s = spans[i]
		}
		return true
	})
}

const keepAliveSpan, lockSpan = "etcdserverpb.Lease/LeaseKeepAlive", "v3lockpb.Lock/Lock"

func wholeRenewal(spans []span, follower, leader *process.Daemon) bool {
	return below(spans, follower, "lease_renew", keepAliveSpan) &&
		below(spans, leader, "expire", "leader", "forward", "lease_renew", keepAliveSpan)
}

func wholeLock(spans []span, asked *process.Daemon, members []*process.Daemon) bool {
	return below(spans, asked, "wait", lockSpan) && below(spans, asked, "read", "range", lockSpan) &&
		!slices.ContainsFunc(members, func(d *process.Daemon) bool {
			return !below(spans, d, "apply", "txn", lockSpan) &&
				!below(spans, d, "apply", "leader", "replication", "txn", lockSpan) &&
				!below(spans, d, "apply", "follower", "replication", "txn", lockSpan)
		})
}
