package launch

import (
	"context"
	"errors"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/load/loop"
	"sluice/bench/process"
)

// LargeQuota keeps the database quota out of a measurement.
const LargeQuota = "--quota-backend-bytes=8589934592"

// Start starts a cluster, which the caller must stop. prepare, unless nil, adjusts the members before they start.
func Start(ctx context.Context, cfg Config, prepare func(*Cluster) error) (*Cluster, error) {
	c, err := New(cfg)
	if err != nil {
		return nil, err
	}
	if prepare != nil {
		err = prepare(c)
	}
	if err == nil {
		err = c.Start(ctx)
	}
	if err == nil {
		c.FirstLeader, err = c.Leader(ctx)
	}
	if err != nil {
		return nil, errors.Join(Explain(c.Members[0], err), c.Stop())
	}
	followers := slices.DeleteFunc(c.Endpoints(), func(url string) bool { return url == c.FirstLeader.Client })
	c.URLs = append([]string{c.FirstLeader.Client}, followers...)
	return c, nil
}

// Client returns a new client of one member. Stop closes it.
func (c *Cluster) Client(d *process.Daemon) (*clientv3.Client, error) {
	client, err := d.Connect()
	if err == nil {
		c.clients = append(c.clients, client)
	}
	return client, err
}

// Fill makes the writes op(0) to op(n-1), perRequest at a time. A single client makes them in order.
func Fill(ctx context.Context, kv clientv3.KV, n, clients, perRequest int, op func(i int) clientv3.Op) error {
	return loop.Parallel(ctx, clients, (n+perRequest-1)/perRequest, func(ctx context.Context, r int) error {
		var ops []clientv3.Op
		for i := r * perRequest; i < min((r+1)*perRequest, n); i++ {
			ops = append(ops, op(i))
		}
		request := ops[0]
		if perRequest > 1 {
			request = clientv3.OpTxn(nil, ops, nil)
		}
		_, err := kv.Do(ctx, request)
		return err
	})
}
