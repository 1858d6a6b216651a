package diagnoses

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/bench/load/loop"
	"sluice/internal/sleep"
)

const (
	prefix, keys = "/trial/", 100
	valueBytes   = 256
	lightEvery   = 5 * time.Millisecond
	inFlight     = 48 // of a saturating load
	// backoff is how long a client waits after a rejection.
	backoff = 100 * time.Millisecond
	// slowAbove leaves a margin above --trace-slow, for the time that a call spends outside the member.
	slowAbove = 150 * time.Millisecond
	bulk      = "/bulk/"
)

// experience is what the clients felt during one phase.
type experience struct {
	mean   time.Duration
	rate   float64 // successful requests per second
	failed float64 // as a share of the clients' time

	attempts      int
	errors        int           // of any kind
	failures      int           // the errors that are not the client's own mistake
	longest, slow time.Duration // slow is the total of the calls above slowAbove
}

func (e experience) String() string {
	return fmt.Sprintf("%.0f/s at %v (up to %v, %d failed, %d rejected)",
		e.rate, e.mean.Round(100*time.Microsecond), e.longest.Round(time.Millisecond), e.failures, e.errors-e.failures)
}

// put writes the present time, from which a watcher can tell its lag.
func put(key int) clientv3.Op {
	return clientv3.OpPut(fmt.Sprint(prefix, key), fmt.Sprintf("%0*d", valueBytes, time.Now().UnixNano()))
}

// prepare writes the keys, and opens the workload's watchers.
func (p plan) prepare(ctx context.Context, client *clientv3.Client) error {
	var puts []clientv3.Op
	for key := range keys {
		puts = append(puts, put(key))
		if p.workload == "watches" || p.workload == "kubernetes" {
			events := client.Watch(ctx, fmt.Sprint(prefix, key))
			go func() {
				for range events { // until the client is closed
				}
			}()
		}
	}
	_, err := client.Txn(ctx).Then(puts...).Commit()
	for id := int64(1); id <= 2 && err == nil; id++ {
		_, err = pb.NewLeaseClient(client.ActiveConnection()).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: 600})
	}
	for i := 0; (p.fault == job || p.fault == memoryLimit) && i < 24 && err == nil; i++ {
		_, err = client.Put(ctx, fmt.Sprint(bulk, i), strings.Repeat("x", 1<<20))
	}
	for i := 0; p.fault == expensive && i < 300 && err == nil; i++ {
		for key := range puts {
			puts[key] = clientv3.OpPut(fmt.Sprint(bulk, i, "-", key), fmt.Sprintf("%0*d", valueBytes, rand.Int()))
		}
		_, err = client.Txn(ctx).Then(puts...).Commit()
	}
	return err
}

// next returns a request. A fifth of those among reads and lists are writes.
func (p plan) next() clientv3.Op {
	switch key, reads := rand.IntN(keys), rand.IntN(5) > 0; {
	case p.workload == "reads" && reads:
		return clientv3.OpGet(fmt.Sprint(prefix, key))
	case p.workload == "lists" && reads:
		return clientv3.OpGet(prefix, clientv3.WithPrefix())
	case p.workload == "kubernetes" && key%10 == 0:
		return clientv3.OpGet(prefix, clientv3.WithPrefix(), clientv3.WithLimit(500))
	case p.workload == "kubernetes" && key%2 == 0:
		return clientv3.OpGet(fmt.Sprint(prefix, key))
	case p.workload == "kubernetes":
		exists := clientv3.Compare(clientv3.ModRevision(fmt.Sprint(prefix, key)), ">", 0)
		return clientv3.OpTxn([]clientv3.Cmp{exists}, []clientv3.Op{put(key)}, nil)
	default:
		return put(key)
	}
}

// run sends the load until ctx ends.
func (c *cluster) run(ctx context.Context, clients []*clientv3.Client) {
	var running sync.WaitGroup
	var calls []func(*clientv3.Client) error
	for _, m := range c.methods {
		if m.concurrent() {
			calls = append(calls, func(client *clientv3.Client) error { return m.call(ctx, client.ActiveConnection()) })
			continue
		}
		running.Go(func() {
			for m.timed() && sleep.For(ctx, backoff) {
				c.journal.time(ctx, func() error { return m.call(ctx, clients[0].ActiveConnection()) })
			}
			for sleep.For(ctx, time.Second) {
				_ = m.call(ctx, clients[0].ActiveConnection()) // it only must not pass for slowness
			}
		})
	}
	if calls == nil {
		calls = append(calls, func(client *clientv3.Client) error {
			ctx := ctx
			if c.deadline > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, c.deadline)
				defer cancel()
			}
			_, err := client.Do(ctx, c.next())
			return err
		})
	}
	plan := loop.Plan{Rate: 1 / cmp.Or(c.every, lightEvery).Seconds(), Tolerant: true}
	if c.saturating {
		plan.Rate, plan.InFlight = 0, inFlight
	}
	_ = plan.Run(ctx, func(context.Context, loop.Call) error { // it fails only when ctx ends
		return calls[rand.IntN(len(calls))](clients[rand.IntN(len(clients))])
	}, func(o loop.Outcome) { c.journal.record(ctx, o) })
	running.Wait()
}

// journal has the calls that have ended. It is safe for concurrent use.
type journal struct {
	mu    sync.Mutex // guards calls
	calls []finishedCall
}

type finishedCall struct {
	ended         time.Time
	took          time.Duration
	erred, failed bool
}

// time records a call that is due now.
func (j *journal) time(ctx context.Context, call func() error) {
	due := time.Now()
	err := call()
	j.record(ctx, loop.Outcome{Call: loop.Call{Due: due}, Ended: time.Now(), Err: err})
}

// record adds a call, and backs off if it has failed. An error that is the client's own mistake is a response too.
func (j *journal) record(ctx context.Context, o loop.Outcome) {
	err := o.Err
	code := status.Code(err)
	if known, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		code = known.Code()
	}
	failed := code == codes.ResourceExhausted || code == codes.Unavailable || code == codes.DeadlineExceeded ||
		errors.Is(err, context.DeadlineExceeded) || err != nil && strings.Contains(err.Error(), "too many requests")
	j.mu.Lock()
	j.calls = append(j.calls, finishedCall{o.Ended, o.Latency(), err != nil, failed})
	j.mu.Unlock()
	if failed {
		_ = sleep.OrError(ctx, backoff) // the caller notices a cancellation
	}
}

// between sums up the calls that ended in an interval.
func (j *journal) between(from time.Time, duration time.Duration) (e experience) {
	j.mu.Lock()
	defer j.mu.Unlock()
	var n int
	var served, lost time.Duration
	for _, c := range j.calls {
		if at := c.ended.Sub(from); at < 0 || at > duration {
			continue
		}
		e.attempts, e.longest = e.attempts+1, max(e.longest, c.took)
		if c.erred {
			e.errors++
		}
		if c.took > slowAbove {
			e.slow += c.took
		}
		if c.failed {
			e.failures, lost = e.failures+1, lost+c.took+backoff
		} else {
			n, served = n+1, served+c.took
		}
	}
	e.failed = lost.Seconds() / max(lost+served, 1).Seconds()
	e.mean, e.rate = served/time.Duration(max(n, 1)), float64(n)/duration.Seconds()
	return e
}
