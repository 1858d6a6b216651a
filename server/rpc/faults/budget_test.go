//go:build long

package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

const (
	readBudget  = 16 << 20
	listedKeys  = 40_000 // of listedBytes: ten times the budget
	listedBytes = 4 << 10
	listParts   = 16 // unary LISTs that have the whole store between them
	// uncollected is what is not in use any more and still resident: what is allocated between two collections, and
	// buffers in pools, of which each collection frees those that the one before has found unused.
	uncollected = 48 << 20
)

func listedKey(n int) []byte { return fmt.Appendf(nil, "list/%06d", n) }

// daemon is a process with a store of ten times its read budget.
type daemon struct {
	*process.Daemon
	t *testing.T
}

func startBudgeted(t *testing.T) *daemon {
	t.Helper()
	program := testkit.Sluice(t)
	p := testkit.Member(t, program, fmt.Sprintf("--read-budget-bytes=%d", readBudget))
	d := &daemon{p, t}
	if err := d.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Kill)
	kv := d.dial()
	const batch = 50
	for at := 0; at < listedKeys; at += batch {
		var ops []*etcdserverpb.RequestOp
		for n := at; n < at+batch; n++ {
			put := &etcdserverpb.PutRequest{Key: listedKey(n), Value: bytes.Repeat(fmt.Appendf(nil, "%07d,", n), listedBytes/8)}
			ops = append(ops, &etcdserverpb.RequestOp{Request: &etcdserverpb.RequestOp_RequestPut{RequestPut: put}})
		}
		d.must(kv.Txn(within(t), &etcdserverpb.TxnRequest{Success: ops}))
	}
	return d
}

func (d *daemon) must(_ any, err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// dial opens a connection of its own.
func (d *daemon) dial() etcdserverpb.KVClient {
	d.t.Helper()
	c, err := grpc.NewClient(strings.TrimPrefix(d.Client, "http://"),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { c.Close() })
	return etcdserverpb.NewKVClient(c)
}

// resident reads the daemon's anonymous memory, in bytes.
func (d *daemon) resident() (n int64) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", d.PID()))
	if err != nil {
		d.t.Error(err)
		return 0
	}
	for line := range strings.Lines(string(status)) {
		if rest, ok := strings.CutPrefix(line, "RssAnon:"); ok {
			if _, err := fmt.Sscan(rest, &n); err != nil {
				d.t.Error(err)
			}
		}
	}
	return n << 10
}

// atRest waits until resident memory has not fallen for a while, and returns it.
func (d *daemon) atRest() int64 {
	low, since := d.resident(), time.Now()
	for time.Since(since) < 3*time.Second {
		time.Sleep(100 * time.Millisecond)
		if now := d.resident(); now < low-(1<<20) {
			low, since = now, time.Now()
		}
	}
	return low
}

// beside runs fn until stop is called, again and again.
func beside(fn func()) (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				fn()
			}
		}
	})
	return func() { close(done); wg.Wait() }
}

// readStream reads a RangeStream to its end and returns the number of keys.
func readStream(ctx context.Context, kv etcdserverpb.KVClient, r *etcdserverpb.RangeRequest) (n int, err error) {
	s, err := kv.RangeStream(ctx, r)
	if err != nil {
		return 0, err
	}
	for {
		m, err := s.Recv()
		if errors.Is(err, io.EOF) {
			return n, nil
		}
		if err != nil {
			return n, err
		}
		n += len(m.GetRangeResponse().GetKvs())
	}
}

var listed = &etcdserverpb.RangeRequest{Key: []byte("list/"), RangeEnd: []byte("list0")}

// Many RangeStreams of ten times the read budget each, and LISTs of ten times the budget between them, all at once,
// take no more memory beyond what one reader takes than the budget and a fifth, one unary answer, and what the garbage
// collector has not found yet; everybody gets the whole answer, and small gets are answered meanwhile.
func TestReadBudgetBoundsMemory(t *testing.T) {
	d := startBudgeted(t)
	d.atRest()
	var peak atomic.Int64
	stopLooking := beside(func() {
		peak.Store(max(peak.Load(), d.resident()))
		time.Sleep(5 * time.Millisecond)
	})
	alone := d.dial()
	for range 3 {
		if n, err := readStream(within(t), alone, listed); err != nil || n != listedKeys {
			t.Fatalf("stream of %d keys: %v", n, err)
		}
	}
	base := peak.Load()
	small, gets := d.dial(), 0
	stopGetting := beside(func() {
		r, err := small.Range(within(t), &etcdserverpb.RangeRequest{Key: listedKey(gets % listedKeys)})
		if err != nil || len(r.Kvs) != 1 {
			t.Errorf("small get: %v", err)
		}
		gets++
	})
	var readers sync.WaitGroup
	for range 8 {
		kv := d.dial()
		readers.Go(func() {
			if n, err := readStream(within(t), kv, listed); err != nil || n != listedKeys {
				t.Errorf("stream of %d keys: %v", n, err)
			}
		})
	}
	const part = listedKeys / listParts
	for i := range listParts {
		kv := d.dial()
		readers.Go(func() {
			from, to := listedKey(i*part), listedKey((i+1)*part)
			r, err := kv.Range(within(t), &etcdserverpb.RangeRequest{Key: from, RangeEnd: to})
			if err != nil || len(r.Kvs) != part {
				t.Errorf("LIST %d: %v", i, err)
			}
		})
	}
	readers.Wait()
	stopGetting()
	stopLooking()
	const unary = part * (listedBytes + 64)
	extra, most := peak.Load()-base, int64(readBudget+readBudget/5+unary+uncollected)
	if extra > most {
		t.Errorf("%d MiB more than with one reader (%d MiB) were resident, want at most %d", extra>>20, base>>20, most>>20)
	}
	t.Logf("%d MiB with one reader, %d more with all; %d small gets", base>>20, extra>>20, gets)
	if gets < 10 {
		t.Errorf("%d small gets were answered", gets)
	}
}

// Twenty clients that stop reading but stay connected hold up nobody for good: small gets and puts go on at once,
// and a LIST, which needs a share of the budget that they hold, comes when they are cut off.
func TestClientsThatStopReading(t *testing.T) {
	d := startBudgeted(t)
	var silent []grpc.ServerStreamingClient[etcdserverpb.RangeStreamResponse]
	for range 20 {
		s, err := d.dial().RangeStream(t.Context(), listed)
		d.must(s, err)
		if _, err := s.Recv(); err != nil { // it has begun
			t.Fatal(err)
		}
		silent = append(silent, s)
	}
	kv := d.dial()
	for n := range 20 {
		r, err := kv.Range(within(t), &etcdserverpb.RangeRequest{Key: listedKey(n)})
		if err != nil || len(r.Kvs) != 1 {
			t.Fatalf("small get: %v", err)
		}
		d.must(kv.Put(within(t), &etcdserverpb.PutRequest{Key: []byte("other"), Value: []byte("v")}))
	}
	if n, err := readStream(within(t), kv, listed); err != nil || n != listedKeys {
		t.Errorf("a stream beside them: %d keys, %v", n, err)
	}
	for i := range 4 {
		from, to := listedKey(i*2500), listedKey((i+1)*2500)
		r, err := kv.Range(within(t), &etcdserverpb.RangeRequest{Key: from, RangeEnd: to})
		if err != nil || len(r.Kvs) != 2500 {
			t.Errorf("a LIST beside them: %v", err)
		}
	}
	if len(silent) != 20 {
		t.Error("the clients that do not read must live until here")
	}
}
