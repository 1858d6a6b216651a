package trial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/process"
	"sluice/tests/outage/internal/verdict"
)

// sessionTTL is the TTL of an application's lease.
const sessionTTL = 8 * time.Second

// startApplications adds three of etcd's clients with default settings. Behind one address, each begins at another
// voter. Otherwise one has all endpoints, and the others have two.
func (t *trial) startApplications(ctx context.Context) error {
	a, b, c := t.members[0].Client, t.members[1].Client, t.members[2].Client
	lists := [][]string{{a, b, c}, {a, b}, {b, c}}
	if t.scenario.OneAddress {
		address, err := t.startBalancer(ctx)
		if err != nil {
			return err
		}
		lists = [][]string{{address}, {address}, {address}}
	}
	for i, endpoints := range lists {
		cfg := clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop(), Context: ctx, DialTimeout: setupMax}
		if t.scenario.Password {
			cfg.Username, cfg.Password = user, password
		}
		if err := t.startApplication(ctx, fmt.Sprint(verdict.Application, i+1), cfg); err != nil {
			return err
		}
	}
	return nil
}

// startApplication keeps a lease alive, and repeats puts, gets and new watches.
func (t *trial) startApplication(ctx context.Context, name string, cfg clientv3.Config) error {
	client, err := clientv3.New(cfg)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = client.Close() })
	lease, err := t.grant(ctx, int64(sessionTTL.Seconds()))
	if err != nil {
		return err
	}
	renewals, err := client.KeepAlive(ctx, lease)
	if err != nil {
		return err
	}
	<-renewals // the client has its connection
	t.background.Go(func() {
		for range renewals {
		}
		if ctx.Err() == nil {
			t.log(name + " lost its lease")
			t.sessionsLost.Add(1)
		}
	})
	anyMember, calls := &member{Daemon: &process.Daemon{Name: verdict.AnyMember}}, new(atomic.Int64)
	t.repeat(ctx, name+" call", anyMember, 0, func(ctx context.Context) error {
		op := clientv3.OpGet(name)
		if calls.Add(1)%2 == 0 {
			op = clientv3.OpPut(name, "")
		}
		_, err := client.Do(ctx, op)
		return err
	})
	t.repeat(ctx, name+" watch", anyMember, period/2, func(ctx context.Context) error {
		watcher := clientv3.NewWatcher(client) // a stream of its own, and so a login
		defer func() { _ = watcher.Close() }()
		response, open := <-watcher.Watch(ctx, writtenKey, clientv3.WithCreatedNotify())
		if !open {
			return cmp.Or(ctx.Err(), errors.New("the watch was not created"))
		}
		return response.Err()
	})
	return nil
}
