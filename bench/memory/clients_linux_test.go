package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"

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

// flood is many writers that repeat a put and ignore refusals.
type flood struct {
	writers, puts, connections, valueBytes int
	options                                []grpc.CallOption
}

// run writes to the keys with the prefix "k", and returns how many puts were accepted.
func (f flood) run(ctx context.Context, clients []pb.KVClient) (int64, error) {
	var accepted atomic.Int64
	value := make([]byte, f.valueBytes)
	err := probe.Parallel(ctx, f.puts, f.writers, func(ctx context.Context, i int) error {
		put := &pb.PutRequest{Key: fmt.Append(nil, "k", i%8), Value: value}
		_, err := clients[i%len(clients)].Put(ctx, put, f.options...)
		if err == nil {
			accepted.Add(1)
		} else if !errors.Is(rpctypes.Error(err), rpctypes.ErrTooManyRequests) {
			return err
		}
		return nil
	})
	return accepted.Load(), err
}

// The writers of each flood have more than the limit in flight, counting the member's cost per call.
func TestFloodOfWritesIsRefusedWithinTheLimit(t *testing.T) {
	for name, f := range map[string]flood{
		"large":            {writers: 120, puts: 600, connections: 1, valueBytes: 1_000_000},
		"many connections": {writers: 120, puts: 600, connections: 40, valueBytes: 1_000_000},
		"medium":           {writers: 1000, puts: 6000, connections: 1, valueBytes: 70_000},
		"small":            {writers: 4000, puts: 16_000, connections: 1, valueBytes: 1500},
		"compressed": {
			writers: 120, puts: 240, connections: 1, valueBytes: 1_000_000,
			options: []grpc.CallOption{grpc.UseCompressor(gzip.Name)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, c := start(t, nil, smallestLimit)
			ctx, clients := deadline(t), make([]pb.KVClient, f.connections)
			for i := range clients {
				conn, err := d.Connect()
				check(t, err)
				t.Cleanup(func() { _ = conn.Close() })
				clients[i] = pb.NewKVClient(conn.ActiveConnection())
			}
			var accepted int64
			used := peakDuring(t, d, func() (err error) {
				accepted, err = f.run(ctx, clients)
				return err
			})
			t.Logf("%d MiB of anonymous memory, %d of %d writes accepted", used>>20, accepted, f.puts)
			if used > 64<<20 {
				t.Errorf("%d MiB of anonymous memory, limit 64", used>>20)
			}
			resp, err := c.Get(ctx, "k", clientv3.WithPrefix(), clientv3.WithKeysOnly())
			check(t, err)
			var stored int64
			for _, kv := range resp.Kvs {
				stored += kv.Version
			}
			if stored != accepted || accepted == 0 {
				t.Errorf("%d writes were accepted, and the store has %d", accepted, stored)
			}
			_, err = c.Put(ctx, "afterwards", strings.Repeat("v", largestValue))
			check(t, err)
		})
	}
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
	s := shape{puts: 6, keys: 6, clients: 3, keyBytes: 24, valueBytes: largestValue}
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
