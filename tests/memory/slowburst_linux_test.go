//go:build integration || long

package memory

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
	"sluice/internal/sleep"
)

// slowBurst is small writes with large responses, sent all at once over links that together read 10 MB a second.
type slowBurst struct{ writes, connections int }

// run fails if a fast client's puts are served no faster than the burst. It compares counts, not times.
func (b slowBurst) run(ctx context.Context, d *process.Daemon) (err error) {
	const puts, valueBytes = 400, 500_000
	fast, err := d.Connect()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fast.Close()) }()
	if _, err := fast.Put(ctx, "large", filler[:valueBytes]); err != nil {
		return err
	}
	var read atomic.Int64 // by all slow links
	return beside(ctx, func(ctx context.Context) error {
		for read.Load() < 10*valueBytes { // the burst has arrived by then
			if err := sleep.OrError(ctx, 10*time.Millisecond); err != nil {
				return err
			}
		}
		before := read.Load()
		writers := max(8, 4*b.connections) // more connections have more large writes in flight, which slows each put
		return loop.Parallel(ctx, writers, puts, func(ctx context.Context, i int) error {
			if slow := (read.Load() - before) / valueBytes; slow >= puts {
				return fmt.Errorf("the slow client got %d responses, and the fast one only %d", slow, i)
			}
			_, err := fast.Put(ctx, "small", "v")
			return err
		})
	}, func(ctx context.Context) error {
		err := loop.Parallel(ctx, b.connections, b.connections, func(ctx context.Context, _ int) error {
			return b.send(ctx, d, &read)
		})
		if ctx.Err() != nil {
			return nil
		}
		return err
	})
}

// send sends one connection's part of the burst.
func (b slowBurst) send(ctx context.Context, d *process.Daemon, read *atomic.Int64) error {
	dial := func(dialing context.Context, address string) (net.Conn, error) {
		raw, err := new(net.Dialer).DialContext(dialing, "tcp", address)
		return &slowLink{Conn: raw, ctx: ctx, pause: time.Duration(b.connections) * 3 * time.Millisecond, read: read}, err
	}
	conn, err := grpc.NewClient(launch.Address(d),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dial))
	if err != nil {
		return err
	}
	key, n := []byte("large"), b.writes/b.connections
	createOrGet := &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: key, Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{}}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}}},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
	}
	err = loop.Parallel(ctx, n, n, func(ctx context.Context, _ int) error {
		_, err := pb.NewKVClient(conn).Txn(ctx, createOrGet)
		return err
	})
	return errors.Join(err, conn.Close())
}

func TestSlowClientsBurstDelaysNoOtherWrite(t *testing.T) {
	for _, connections := range []int{1, 8} {
		t.Run(fmt.Sprint(connections, " connections"), func(t *testing.T) {
			d, _ := start(t, nil, "--memory-limit=128MiB", "--unsafe-no-fsync")
			check(t, slowBurst{writes: 2400, connections: connections}.run(deadline(t), d))
		})
	}
}
