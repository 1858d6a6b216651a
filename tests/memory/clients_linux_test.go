//go:build integration || long

package memory

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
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
	used, err := launch.Measure(t.Context(), d, func(context.Context) error { return work() })
	check(t, err)
	return used.Anonymous
}

// flood is many writers that share a number of puts.
type flood struct {
	writers, puts, connections, valueBytes int
	retryAfter                             time.Duration // 0: a refused put is dropped
	options                                []grpc.CallOption
}

func (f flood) connect(t *testing.T, d *process.Daemon) []pb.KVClient {
	clients := make([]pb.KVClient, f.connections)
	for i := range clients {
		c, err := d.Connect()
		check(t, err)
		t.Cleanup(func() { _ = c.Close() })
		clients[i] = pb.NewKVClient(c.ActiveConnection())
	}
	return clients
}

// run writes to the keys with the prefix "k", and returns how many puts were accepted.
func (f flood) run(ctx context.Context, clients []pb.KVClient) (int64, error) {
	var accepted atomic.Int64
	value := make([]byte, f.valueBytes)
	err := loop.Parallel(ctx, f.puts, f.writers, func(ctx context.Context, i int) error {
		put := &pb.PutRequest{Key: fmt.Append(nil, "k", i%8), Value: value}
		for {
			_, err := clients[i%len(clients)].Put(ctx, put, f.options...)
			switch {
			case err == nil:
				accepted.Add(1)
				return nil
			case !errors.Is(rpctypes.Error(err), rpctypes.ErrTooManyRequests):
				return err
			case f.retryAfter == 0:
				return nil
			}
			time.Sleep(f.retryAfter)
		}
	})
	return accepted.Load(), err
}

func (f flood) checkPeak(t *testing.T, used, accepted int64) {
	t.Helper()
	t.Logf("%d MiB of anonymous memory, %d of %d writes accepted", used>>20, accepted, f.puts)
	if used > 64<<20 {
		t.Error("the member has exceeded its limit of 64 MiB")
	}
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
			ctx, clients := deadline(t), f.connect(t, d)
			var accepted int64
			used := peakDuring(t, d, func() (err error) {
				accepted, err = f.run(ctx, clients)
				return err
			})
			f.checkPeak(t, used, accepted)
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

func TestTuningToZeroEndsTheRefusals(t *testing.T) {
	d, _ := start(t, nil, smallestLimit)
	tune := exec.CommandContext(deadline(t), need.Sluice(t), "tune", "--data-dir="+d.Dir,
		"waiting-max=0", "waiting-bytes-max=0")
	if out, err := tune.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	f := flood{writers: 20, puts: 20, connections: 1, valueBytes: 1_000_000}
	accepted, err := f.run(deadline(t), f.connect(t, d))
	check(t, err)
	if accepted != int64(f.puts) {
		t.Errorf("%d of %d writes were accepted", accepted, f.puts)
	}
}

func TestAutomaticCompactionRunsWhileClientsAreRefused(t *testing.T) {
	d, _ := start(t, nil, "--waiting-max=1", "--auto-compaction-mode=periodic", "--auto-compaction-retention=50ms")
	f := flood{writers: 16, puts: 1000, connections: 1, valueBytes: 100}
	ctx, clients := deadline(t), f.connect(t, d)
	var refused int64
	for strings.Count(d.Log(), "completed auto periodic compaction") < 10 {
		accepted, err := f.run(ctx, clients)
		check(t, err)
		refused += int64(f.puts) - accepted
	}
	if refused == 0 {
		t.Error("no write was refused")
	}
	if n := strings.Count(testkit.WholeLog(t, d), "failed auto periodic compaction"); n > 0 {
		t.Errorf("%d compactions failed", n)
	}
}
