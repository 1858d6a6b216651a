package memory

import (
	"context"
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/command/flags"
	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/internal/sleep"
)

// shape is a load: puts go round the keys in a scattered order. Then the member restarts and all keys are read.
type shape struct {
	puts, keys, clients  int
	keyBytes, valueBytes int
	watchStreams         int           // idle during the puts
	rest                 time.Duration // without requests, after the puts
}

var shapes = []flags.Scenario[shape]{
	{Name: "nearly-idle", Load: shape{puts: 100, keys: 100, clients: 1, keyBytes: 24, valueBytes: 256}},
	{Name: "resting", Load: shape{puts: 100, keys: 100, clients: 1, keyBytes: 24, valueBytes: 256, rest: time.Minute}},
	{Name: "one-client", Load: shape{puts: 5000, keys: 5000, clients: 1, keyBytes: 24, valueBytes: 256}},
	{Name: "documents", Load: shape{puts: 300, keys: 300, clients: 8, keyBytes: 24, valueBytes: 100_000}},
	{Name: "small-values", Load: shape{puts: 100_000, keys: 10_000, clients: 64, keyBytes: 24, valueBytes: 256}},
	{Name: "hot-key", Load: shape{puts: 200_000, keys: 1, clients: 128, keyBytes: 24, valueBytes: 64}},
	{Name: "idle-watches", Load: shape{
		puts: 12_000, keys: 1, clients: 16, keyBytes: 24, valueBytes: 1000, watchStreams: 2000,
	}},
	{Name: "objects", Load: shape{puts: 100_000, keys: 100_000, clients: 64, keyBytes: 48, valueBytes: 2000}},
	{Name: "long-keys", Load: shape{puts: 20_000, keys: 20_000, clients: 64, keyBytes: 4000, valueBytes: 64}},
	{Name: "huge-keys", Load: shape{puts: 1000, keys: 1000, clients: 8, keyBytes: 100_000, valueBytes: 64}},
	{Name: "long-history", Load: shape{puts: 500_000, keys: 100, clients: 128, keyBytes: 200, valueBytes: 64}},
	{Name: "large-values", Load: shape{puts: 250, keys: 250, clients: 4, keyBytes: 24, valueBytes: 1_000_000}},
	{Name: "large-store", Load: shape{puts: 90_000, keys: 90_000, clients: 32, keyBytes: 24, valueBytes: 16_000}},
}

func (s shape) key(n int) string { return pad(fmt.Sprintf("/%08d", n), s.keyBytes) }

func (s shape) value(n int) string { return pad(fmt.Sprintf("%08d", n), s.valueBytes) }

func pad(text string, size int) string { return text + strings.Repeat("x", size-len(text)) }

func (s shape) write(ctx context.Context, c *clientv3.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for i := range s.watchStreams {
		w := clientv3.NewWatcher(c)
		defer func() { _ = w.Close() }() // the measurement is over
		if created := <-w.Watch(ctx, fmt.Sprint("idle", i), clientv3.WithCreatedNotify()); !created.Created {
			return fmt.Errorf("watch %d was not created: %w", i, created.Err())
		}
	}
	err := launch.Fill(ctx, c, s.puts, s.clients, 1, func(i int) clientv3.Op {
		n := loop.Scatter(i, s.keys)
		return clientv3.OpPut(s.key(n), s.value(n))
	})
	if err != nil {
		return err
	}
	return sleep.OrError(ctx, s.rest)
}

// pageBytes is the approximate size of a response in read.
const pageBytes = 4 << 20

// read lists all keys in pages, from four clients, and checks their values.
func (s shape) read(ctx context.Context, c *clientv3.Client) error {
	page := max(1, pageBytes/(s.keyBytes+s.valueBytes))
	return loop.Parallel(ctx, 4, (s.keys+page-1)/page, func(ctx context.Context, i int) error {
		from, to := i*page, min((i+1)*page, s.keys)
		resp, err := c.Get(ctx, s.key(from), clientv3.WithRange(s.key(to)))
		if err != nil {
			return err
		}
		if len(resp.Kvs) != to-from {
			return fmt.Errorf("read %d keys from key %d, want %d", len(resp.Kvs), from, to-from)
		}
		for n, kv := range resp.Kvs {
			if string(kv.Value) != s.value(from+n) {
				return fmt.Errorf("key %d has the wrong value", from+n)
			}
		}
		return nil
	})
}
