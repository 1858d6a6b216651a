package rpc

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/server/conn/transport"
	"sluice/server/rpc/response"
	"sluice/tests/testkit/longtest"
)

// free waits until all of b is free, collecting garbage meanwhile.
func free(t *testing.T, b *response.Budget) {
	t.Helper()
	ctx := within(t)
	for {
		runtime.GC()
		if free, _, grants := b.Usage(); free == b.Size() && grants == 0 {
			return
		}
		if ctx.Err() != nil {
			free, _, grants := b.Usage()
			t.Fatalf("%d of %d bytes are free, %d shares are held", free, b.Size(), grants)
		}
		runtime.Gosched()
	}
}

// readAll reads the keys written by fill, by RangeStream and then by Range. It returns the first error, and fails
// the test if a read succeeds with the wrong number of keys.
func readAll(ctx context.Context, t *testing.T, kv pb.KVClient, want int) error {
	all := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	streamed := 0
	stream, err := kv.RangeStream(ctx, all)
	for err == nil {
		var chunk *pb.RangeStreamResponse
		chunk, err = stream.Recv()
		streamed += len(chunk.GetRangeResponse().GetKvs())
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	resp, err := kv.Range(ctx, all)
	if streamed != want || err == nil && len(resp.Kvs) != want {
		t.Errorf("RangeStream returned %d keys and Range %d, want %d", streamed, len(resp.GetKvs()), want)
	}
	return err
}

// Completed and cancelled reads both return their share of the read budget, and the connection stays usable.
func TestCancelledReadsGiveTheirShareBack(t *testing.T) {
	const keys = 9
	s := newServer(t, func(c *Config, _ *transport.ListenConfig) { c.ReadBudgetBytes = 64 << 20 })
	fill(t, s, keys)
	kv := s.kv(t)
	if err := readAll(within(t), t, kv, keys); err != nil {
		t.Fatalf("read before the cancellations: %v", err)
	}
	free(t, s.budget)
	var clients sync.WaitGroup
	var cancelled atomic.Int64
	for c := range 4 {
		clients.Go(func() {
			g := rand.New(rand.NewPCG(7, uint64(c)))
			for range longtest.Pick(50, 200) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(g.IntN(3000))*time.Microsecond)
				switch err := readAll(ctx, t, kv, keys); status.Code(err) {
				case codes.OK:
				case codes.DeadlineExceeded, codes.Canceled:
					cancelled.Add(1)
				default:
					t.Errorf("read failed for a reason other than its deadline: %v", err)
				}
				cancel()
			}
		})
	}
	clients.Wait()
	if cancelled.Load() == 0 {
		t.Error("no read was cancelled")
	}
	if err := readAll(within(t), t, kv, keys); err != nil {
		t.Fatalf("read after the cancellations: %v", err)
	}
	free(t, s.budget)
}
