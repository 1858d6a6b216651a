package life

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/launch"
	"sluice/bench/load/loop"
	"sluice/bench/process"
)

const (
	callsPerSecond = 1000 // writes and reads alternate
	callTimeout    = 5 * time.Second
	// writeBytesMax limits the writes to leases, events and pods. Secrets and config maps rarely change.
	writeBytesMax = 9000
)

// dial returns a connection that reconnects quickly and repeats no call.
func dial(d *process.Daemon) (*grpc.ClientConn, error) {
	const retry = 50 * time.Millisecond
	return grpc.NewClient("passthrough:///"+launch.Address(d), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: retry, Multiplier: 1, MaxDelay: retry}, MinConnectTimeout: callTimeout,
		}),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true), grpc.MaxCallRecvMsgSize(math.MaxInt32)))
}

// load is an open loop of writes and linearizable reads on random keys.
type load struct {
	data    dataset
	conn    *grpc.ClientConn
	done    chan struct{} // ends the loop, but not the calls in flight
	running sync.WaitGroup

	countFrom     atomic.Pointer[time.Time] // calls that were due earlier, or while this is nil, are not counted
	writes, reads loop.Tally
}

func startLoad(ctx context.Context, data dataset, d *process.Daemon) (*load, error) {
	conn, err := dial(d)
	if err != nil {
		return nil, err
	}
	l := &load{data: data, conn: conn, done: make(chan struct{})}
	plan := loop.Plan{Rate: callsPerSecond, Done: l.done, Tolerant: true}
	l.running.Go(func() { _ = plan.Run(ctx, l.call, l.record) }) // it fails only if the caller ends ctx
	return l, nil
}

func isWrite(c loop.Call) bool { return c.N%2 == 0 }

func (l *load) call(ctx context.Context, c loop.Call) error {
	ctx, cancel := context.WithDeadline(ctx, c.Due.Add(callTimeout))
	defer cancel()
	kv := pb.NewKVClient(l.conn)
	key, size := object(rand.IntN(l.data.keys))
	if !isWrite(c) {
		resp, err := kv.Range(ctx, &pb.RangeRequest{Key: key})
		if err == nil && len(resp.Kvs) != 1 {
			return fmt.Errorf("key %s is missing", key)
		}
		return err
	}
	for size > writeBytesMax {
		key, size = object(rand.IntN(l.data.keys))
	}
	_, err := kv.Put(ctx, &pb.PutRequest{Key: key, Value: l.data.value(nil, rand.Uint64(), size)})
	return err
}

func (l *load) record(o loop.Outcome) {
	from := l.countFrom.Load()
	switch {
	case from == nil || o.Due.Before(*from):
	case isWrite(o.Call):
		l.writes.Add(o)
	default:
		l.reads.Add(o)
	}
}

// count starts counting the calls.
func (l *load) count() { l.countFrom.Store(new(time.Now())) }

// stop waits for the calls in flight. The counts are then final.
func (l *load) stop() {
	close(l.done)
	l.running.Wait()
	_ = l.conn.Close() // all calls have returned
}
