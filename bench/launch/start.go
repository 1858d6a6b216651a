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

// Running is a started cluster with a client of its leader.
type Running struct {
	*Cluster
	Leader *process.Daemon
	Client *clientv3.Client // of the leader
	URLs   []string         // the leader's first
}

// Start starts a cluster, which the caller must close. prepare, unless nil, adjusts the members before they start.
func Start(ctx context.Context, cfg Config, prepare func(*Cluster) error) (_ *Running, err error) {
	c := &Running{}
	if c.Cluster, err = New(cfg); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(Explain(c.Members[0], err), c.Close())
		}
	}()
	if prepare != nil {
		if err := prepare(c.Cluster); err != nil {
			return nil, err
		}
	}
	if err := c.Start(ctx); err != nil {
		return nil, err
	}
	if c.Leader, err = c.Cluster.Leader(ctx); err != nil {
		return nil, err
	}
	followers := slices.DeleteFunc(c.Endpoints(), func(url string) bool { return url == c.Leader.Client })
	c.URLs = append([]string{c.Leader.Client}, followers...)
	c.Client, err = c.Leader.Connect()
	return c, err
}

// Close ends the members and removes their data.
func (c *Running) Close() error {
	if c.Client != nil {
		_ = c.Client.Close() // all its calls have returned
	}
	return c.Stop()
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
