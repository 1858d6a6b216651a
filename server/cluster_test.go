package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

// retry repeats a call until it succeeds. On a busy machine, an election can interrupt any call.
func retry[Response any](t *testing.T, call func(context.Context) (Response, error)) (response Response) {
	t.Helper()
	wait.Until(t, func(ctx context.Context) (err error) {
		response, err = call(ctx)
		return err
	})
	return response
}

// create puts a key exactly once, however often its transaction is repeated.
func create(t *testing.T, client *clientv3.Client, key string, lease clientv3.LeaseID) {
	t.Helper()
	retry(t, func(ctx context.Context) (*clientv3.TxnResponse, error) {
		return client.Txn(ctx).If(clientv3.Compare(clientv3.Version(key), "=", 0)).
			Then(clientv3.OpPut(key, "v", clientv3.WithLease(lease))).Commit()
	})
}

func wantKeys(t *testing.T, d *process.Daemon, want ...string) {
	t.Helper()
	client := testkit.Connect(t, d)
	var got []string
	for _, kv := range retry(t, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return client.Get(ctx, "", clientv3.WithPrefix())
	}).Kvs {
		got = append(got, fmt.Sprintf("%s=%s", kv.Key, kv.Value))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s has %q, want %q", d.Name, got, want)
	}
}

func wantEvents(t *testing.T, watch clientv3.WatchChan, want ...string) {
	t.Helper()
	var got []string
	for response := range watch {
		check(t, response.Err())
		for _, e := range response.Events {
			got = append(got, fmt.Sprintf("%s %s", e.Type, e.Kv.Key))
		}
		if len(got) >= len(want) {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the watch delivered %q, want %q", got, want)
	}
}

func TestThreeMembersServeThroughAKillAndARestart(t *testing.T) {
	t.Parallel()
	c := start(t, 3)
	client, leader := testkit.Connect(t, c), retry(t, c.Leader)
	watches := []clientv3.WatchChan{
		client.Watch(wait.Context(t), "job/", clientv3.WithPrefix(), clientv3.WithRev(1)),
		testkit.Connect(t, leader).Watch(wait.Context(t), "job/", clientv3.WithPrefix(), clientv3.WithRev(1)),
	}
	retry(t, func(ctx context.Context) (*clientv3.PutResponse, error) { return client.Put(ctx, "greeting", "hello") })
	lease := retry(t, func(ctx context.Context) (*clientv3.LeaseGrantResponse, error) { return client.Grant(ctx, 3600) }).ID
	create(t, client, "job/before", lease)
	for _, watch := range watches {
		wantEvents(t, watch, "PUT job/before")
	}

	leader.Kill()
	create(t, client, "job/before", lease) // its comparison fails
	create(t, client, "job/during", clientv3.NoLease)
	if renewed := retry(t, func(ctx context.Context) (*clientv3.LeaseKeepAliveResponse, error) {
		return client.KeepAliveOnce(ctx, lease)
	}); renewed.TTL != 3600 {
		t.Errorf("the new leader renewed the lease for %d s", renewed.TTL)
	}

	check(t, leader.Start(t.Context()))
	wantKeys(t, leader, "greeting=hello", "job/before=v", "job/during=v")
	wait.Until(t, func(ctx context.Context) error {
		if _, err := client.Revoke(ctx, lease); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return err
		}
		return nil // an earlier attempt took effect
	})
	for _, watch := range watches {
		wantEvents(t, watch, "PUT job/during", "DELETE job/before")
	}

	c.Kill()
	check(t, c.Start(t.Context()))
	for _, d := range c.Members {
		wantKeys(t, d, "greeting=hello", "job/during=v")
	}
}

func TestKeyIsDeletedWhenItsLeaseExpires(t *testing.T) {
	t.Parallel()
	client := testkit.Connect(t, start(t, 1))
	put := retry(t, func(ctx context.Context) (*clientv3.PutResponse, error) { // the lease can expire before the put
		lease, err := client.Grant(ctx, 1)
		if err != nil {
			return nil, err
		}
		return client.Put(ctx, "k", "v", clientv3.WithLease(lease.ID))
	})
	wantEvents(t, client.Watch(wait.Context(t), "k", clientv3.WithRev(put.Header.Revision)), "PUT k", "DELETE k")
}
