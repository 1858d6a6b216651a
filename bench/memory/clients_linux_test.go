package main

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/internal/probe"
	"sluice/bench/process"
	"sluice/runtime/longtest"
)

const (
	smallestLimit = "--memory-limit=64MiB"
	// largestValue leaves room for a key and the request's header within the default --max-request-bytes.
	largestValue = 1536<<10 - 100
)

func deadline(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// peakDuring returns the highest anonymous memory of d while work runs.
func peakDuring(t *testing.T, d *process.Daemon, work func() error) int64 {
	t.Helper()
	used, err := probe.Measure(t.Context(), d, func(context.Context) error { return work() })
	check(t, err)
	return used.Anonymous
}

// A gRPC client interleaves the requests of its goroutines, so all of them are incomplete at the same time.
func TestBurstOfLargeWritesIsRefusedWithinTheLimit(t *testing.T) {
	const writes = 120
	d, c := start(t, nil, smallestLimit)
	ctx, value := deadline(t), strings.Repeat("v", 1_000_000)
	var refused atomic.Int64
	used := peakDuring(t, d, func() error {
		return probe.Parallel(ctx, writes, writes, func(ctx context.Context, _ int) error {
			_, err := c.Put(ctx, "k", value)
			if errors.Is(err, rpctypes.ErrTooManyRequests) {
				refused.Add(1)
				return nil
			}
			return err
		})
	})
	t.Logf("%d MiB of anonymous memory, %d of %d writes refused", used>>20, refused.Load(), writes)
	if used > 64<<20 {
		t.Errorf("%d MiB of anonymous memory, limit 64", used>>20)
	}
	resp, err := c.Get(ctx, "k", clientv3.WithKeysOnly())
	check(t, err)
	if accepted := writes - refused.Load(); len(resp.Kvs) != 1 || resp.Kvs[0].Version != accepted {
		t.Errorf("%d writes were accepted, but the store has %v", accepted, resp.Kvs)
	}
	_, err = c.Put(ctx, "k", value)
	check(t, err)
}

// The largest request exceeds several of the queues that the smallest limit leaves.
func TestLargestWritesReachEveryMemberUnderTheSmallestLimit(t *testing.T) {
	longtest.Only(t)
	ctx, program := deadline(t), process.NeedSluice(t)
	cluster, err := process.NewCluster([]string{program, program, program}, t.TempDir(), false, smallestLimit)
	check(t, err)
	defer cluster.Kill()
	check(t, cluster.Start(ctx))
	for _, m := range cluster.Members { // the leader stops probing a follower once it has acknowledged an entry
		check(t, whenReady(ctx, m, shape{puts: 1, keys: 1, clients: 1, keyBytes: 24, valueBytes: 100}.write))
	}
	s := shape{puts: 6, keys: 6, clients: 4, keyBytes: 24, valueBytes: largestValue}
	for _, m := range cluster.Members {
		check(t, whenReady(ctx, m, s.write))
	}
	for _, m := range cluster.Members {
		check(t, whenReady(ctx, m, s.read))
		series, err := m.Scrape(ctx)
		check(t, err)
		if series["etcd_server_leader_changes_seen_total"] > 1 {
			continue // a new leader may send entries twice
		}
		for name, n := range series {
			if n > 0 && (name == "sluice_raft_append_dropped_total" ||
				strings.HasPrefix(name, `sluice_mailbox_rejected_total{mailbox="peer-`)) {
				t.Errorf("%s: %s is %v", m.Name, name, n)
			}
		}
	}
}
