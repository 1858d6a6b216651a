package builtin

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	pods   = "pods"
	events = "events"
	// leaseSeconds bounds how long the lease outlives a benchmark that is killed.
	leaseSeconds = 60
	listLimit    = 50
)

// prepareKubernetes sends a list-heavy mix of kube-apiserver's requests. Of ten operations, five are conditional
// updates, three gets, one a page of a namespace, and one creates an event under a shared lease. One watch receives
// all updates, like the API server's watch cache.
func prepareKubernetes(ctx context.Context, j *Job) error {
	s := j.session
	lease, err := j.lease(ctx)
	if err != nil {
		return err
	}
	if err := j.watch(ctx, s.Conns[0], pods, func(*clientv3.Event) {}); err != nil {
		return err
	}
	revisions := s.revisions[pods]
	j.operate = func(ctx context.Context, c *clientv3.Client, g *rand.Rand, _ time.Time) (err error) {
		n := g.IntN(j.spec.Keys)
		switch kind := g.IntN(10); {
		case kind < 5:
			err = update(ctx, c, s.key(pods, n), j.value, &revisions[n])
		case kind < 8:
			_, err = c.Get(ctx, s.key(pods, n))
		case kind < 9:
			_, err = c.Get(ctx, s.namespace(pods, n), clientv3.WithPrefix(), clientv3.WithLimit(listLimit))
		default:
			key := fmt.Sprintf("%s%x-%x", s.namespace(events, n), lease, g.Uint64())
			err = update(ctx, c, key, j.value, new(atomic.Int64), clientv3.WithLease(lease))
		}
		return err
	}
	return nil
}

// update writes a key if its mod revision is still the known one, and otherwise reads it.
func update(
	ctx context.Context, c *clientv3.Client, key, value string, revision *atomic.Int64, opts ...clientv3.OpOption,
) error {
	resp, err := c.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", revision.Load())).
		Then(clientv3.OpPut(key, value, opts...)).
		Else(clientv3.OpGet(key)).
		Commit()
	if err != nil {
		return err
	}
	if resp.Succeeded {
		revision.Store(resp.Header.Revision)
	} else if kvs := resp.Responses[0].GetResponseRange().Kvs; len(kvs) > 0 {
		revision.Store(kvs[0].ModRevision)
	}
	return nil
}

// lease grants a lease and renews it until ctx ends. Session.Clean revokes it.
func (j *Job) lease(ctx context.Context) (clientv3.LeaseID, error) {
	s := j.session
	call, cancel := s.Request(ctx)
	defer cancel()
	granted, err := s.Cluster.Grant(call, leaseSeconds)
	if err != nil {
		return 0, fmt.Errorf("grant a lease: %w", err)
	}
	s.leases = append(s.leases, granted.ID)
	renewals, err := s.Cluster.KeepAlive(ctx, granted.ID)
	if err != nil {
		return 0, fmt.Errorf("renew a lease: %w", err)
	}
	j.background.Go(func() {
		for range renewals { // the client requires the channel to be drained
		}
	})
	return granted.ID, nil
}
