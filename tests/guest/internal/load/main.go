// Command load is the client that the tests run inside the guest, against the member on 127.0.0.1:2379.
//
//	load burst N         puts N values of 1 MB at once, and retries those that the member refuses
//	load write PREFIX    puts new keys until it is killed, and prints "key KEY REVISION" for each acknowledged one
//	load list            checks the values that write has put, and prints the same line for each
package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{"127.0.0.1:2379"}, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	switch {
	case len(args) == 2 && args[0] == "burst":
		puts, err := strconv.Atoi(args[1])
		if err != nil {
			return err
		}
		return burst(ctx, client, puts)
	case len(args) == 2 && args[0] == "write":
		return write(ctx, client, args[1])
	case len(args) == 1 && args[0] == "list":
		return list(ctx, client)
	}
	return errors.New("expected burst N, write PREFIX or list")
}

// concurrently runs n calls of work, and returns the first error.
func concurrently(ctx context.Context, n int, work func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			if err := work(ctx, i); err != nil {
				cancel(err)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

func burst(ctx context.Context, kv clientv3.KV, puts int) error {
	value := strings.Repeat("x", 1e6)
	var retries atomic.Int64
	err := concurrently(ctx, puts, func(ctx context.Context, i int) error {
		for pause := 2 * time.Second; ; pause = min(2*pause, 16*time.Second) {
			_, err := kv.Put(ctx, fmt.Sprint("burst/", i), value)
			if !errors.Is(err, rpctypes.ErrTooManyRequests) && !errors.Is(err, rpctypes.ErrTimeout) {
				return err
			}
			retries.Add(1)
			time.Sleep(pause)
		}
	})
	if err != nil {
		return err
	}
	stored, err := kv.Get(ctx, "burst/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		return err
	}
	if stored.Count != int64(puts) {
		return fmt.Errorf("the member has %d of %d keys", stored.Count, puts)
	}
	fmt.Printf("note: %d puts needed %d retries\n", puts, retries.Load())
	return nil
}

// valueOf returns from a few bytes to several pages.
func valueOf(key string) string {
	return strings.Repeat(key, 1<<(crc32.ChecksumIEEE([]byte(key))%12))
}

func write(ctx context.Context, kv clientv3.KV, prefix string) error {
	return concurrently(ctx, 8, func(ctx context.Context, writer int) error {
		for n := 0; ; n++ {
			key := fmt.Sprintf("%s/%d/%d", prefix, writer, n)
			put, err := kv.Put(ctx, key, valueOf(key))
			if errors.Is(err, rpctypes.ErrTimeout) {
				continue
			} else if err != nil {
				return err
			}
			fmt.Println("key", key, put.Header.Revision)
		}
	})
}

func list(ctx context.Context, kv clientv3.KV) error {
	all, err := kv.Get(ctx, "", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	var lines []byte
	for _, pair := range all.Kvs {
		if string(pair.Value) != valueOf(string(pair.Key)) {
			return fmt.Errorf("%s has a wrong value", pair.Key)
		}
		lines = fmt.Appendln(lines, "key", string(pair.Key), pair.ModRevision)
	}
	_, err = os.Stdout.Write(lines)
	return err
}
