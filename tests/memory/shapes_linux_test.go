//go:build integration || long

package memory

import (
	"context"
	"fmt"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
)

// shape is a load: puts go round the keys in a scattered order. Then the member restarts and all keys are read.
type shape struct {
	puts, keys, clients  int
	keyBytes, valueBytes int
}

func (s shape) key(n int) string { return pad(fmt.Sprintf("/%08d", n), s.keyBytes) }

func (s shape) value(n int) string { return pad(fmt.Sprintf("%08d", n), s.valueBytes) }

func pad(text string, size int) string { return text + strings.Repeat("x", size-len(text)) }

func (s shape) write(ctx context.Context, c *clientv3.Client) error {
	return launch.Fill(ctx, c, s.puts, s.clients, 1, func(i int) clientv3.Op {
		n := loop.Scatter(i, s.keys)
		return clientv3.OpPut(s.key(n), s.value(n))
	})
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
