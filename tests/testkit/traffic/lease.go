package traffic

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit/history"
)

// hold keeps a lease with one key alive for a while, lets it run out, and begins again. It reports a lease that
// ended before its time: the key's delete was seen while the last acknowledged renewal, counted from its call,
// was not yet over.
//
// Each life has a key of its own: a put of an earlier one whose outcome is unknown may still come.
func (t *Traffic) hold(ctx context.Context, id int) {
	rng := rand.New(rand.NewPCG(t.cfg.Seed, 1000+uint64(id)))
	for n := 0; ctx.Err() == nil; n++ {
		client := func() *clientv3.Client { return t.cfg.Clients[rng.IntN(len(t.cfg.Clients))] }
		t.life(ctx, fmt.Sprintf("lease%d-%d", id, n), rng, client)
	}
}

// life is one lease from its grant to its end.
func (t *Traffic) life(ctx context.Context, key string, rng *rand.Rand, client func() *clientv3.Client) {
	defer t.keepHistory(key)()
	ttl := time.Duration(t.cfg.LeaseTTL) * time.Second
	until := time.Now().Add(ttl) // it is granted later
	lease, put, ok := t.begin(ctx, client(), key)
	if !ok {
		t.pause(ctx)
		return
	}
	gone := t.gone(ctx, key, put)
	renewals := 2 + rng.IntN(8)
	beat := time.NewTicker(ttl / 4)
	defer beat.Stop()
	for {
		select {
		case at := <-gone:
			if at.Before(until) {
				t.report(fmt.Errorf("lease %x with key %s ended %v before its time", lease, key, until.Sub(at)))
			}
			return
		case <-beat.C:
			if renewals--; renewals <= 0 {
				continue
			}
			called := time.Now()
			call, cancel := context.WithTimeout(ctx, ttl/4)
			r, err := client().KeepAliveOnce(call, lease)
			cancel()
			if err == nil && r.TTL > 0 {
				until = called.Add(time.Duration(r.TTL) * time.Second)
			}
		case <-ctx.Done():
			return
		}
	}
}

// begin grants a lease and attaches the key. It returns the revision of the key.
func (t *Traffic) begin(ctx context.Context, c *clientv3.Client, key string) (clientv3.LeaseID, int64, bool) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.Timeout)
	defer cancel()
	g, err := c.Grant(ctx, t.cfg.LeaseTTL)
	if err != nil {
		return 0, 0, false
	}
	p, err := c.Put(ctx, key, t.value(), clientv3.WithLease(g.ID))
	if err != nil {
		return 0, 0, false
	}
	return g.ID, p.Header.Revision, true
}

// gone tells when the key's delete was seen.
func (t *Traffic) gone(ctx context.Context, key string, after int64) <-chan time.Time {
	ch := make(chan time.Time, 1)
	t.watchers.Go(func() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		for ctx.Err() == nil {
			t.follow(ctx, t.cfg.Archive, key, after+1, func(r history.WatchResponse) {
				if len(r.Changes) > 0 && r.Changes[0].Delete {
					ch <- time.Now()
					cancel()
				}
			})
		}
	})
	return ch
}
