package life

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/launch"
	"sluice/bench/process"
	"sluice/bench/stats"
)

const (
	callInterval = time.Millisecond // writes and reads alternate, so there are 500 of each a second
	callTimeout  = 5 * time.Second
	inFlightMax  = 6000 // above the calls that are due within one timeout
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
	data   dataset
	conn   *grpc.ClientConn
	cancel context.CancelFunc // ends the loop, but not the calls in flight
	calls  sync.WaitGroup

	mu        sync.Mutex // guards the rest
	countFrom time.Time  // calls that were due earlier, or while this is zero, are not counted
	writes    stats.Histogram
	failed    int
	firstErr  error
}

func startLoad(ctx context.Context, data dataset, d *process.Daemon) (*load, error) {
	conn, err := dial(d)
	if err != nil {
		return nil, err
	}
	loop, cancel := context.WithCancel(ctx)
	l, inFlight := &load{data: data, conn: conn, cancel: cancel}, make(chan struct{}, inFlightMax)
	l.calls.Go(func() {
		for i, began := 0, time.Now(); loop.Err() == nil; i++ {
			due, write := began.Add(time.Duration(i)*callInterval), i%2 == 0
			time.Sleep(time.Until(due))
			select {
			case inFlight <- struct{}{}:
				l.calls.Go(func() {
					l.record(due, write, l.call(ctx, due, write))
					<-inFlight
				})
			default:
				l.record(due, false, errors.New("too many calls in flight"))
			}
		}
	})
	return l, nil
}

func (l *load) call(ctx context.Context, due time.Time, write bool) error {
	ctx, cancel := context.WithDeadline(ctx, due.Add(callTimeout))
	defer cancel()
	kv := pb.NewKVClient(l.conn)
	key, size := object(rand.IntN(l.data.keys))
	if !write {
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

// record counts a call. A failed write has a latency too.
func (l *load) record(due time.Time, write bool, err error) {
	latency := time.Since(due)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.countFrom.IsZero() || due.Before(l.countFrom) {
		return
	}
	if write {
		l.writes.Record(int64(latency))
	}
	if err != nil {
		l.failed, l.firstErr = l.failed+1, cmp.Or(l.firstErr, err)
	}
}

// count starts counting the calls.
func (l *load) count() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.countFrom = time.Now()
}

// stop waits for the calls in flight. The counts are then final.
func (l *load) stop() {
	l.cancel()
	l.calls.Wait()
	_ = l.conn.Close() // all calls have returned
}
