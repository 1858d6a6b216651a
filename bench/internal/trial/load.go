package trial

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/internal/probe"
)

const (
	prefix, keys = "/trial/", 100
	valueBytes   = 256
	lightEvery   = 5 * time.Millisecond
	inFlight     = 48 // of a saturating load
	// backoff is how long a client waits after a rejection.
	backoff = 100 * time.Millisecond
)

// experience is what the clients felt during one phase.
type experience struct {
	mean   time.Duration
	rate   float64 // successful requests per second
	failed float64 // as a share of the clients' time
}

func (e experience) String() string {
	return fmt.Sprintf("%.0f/s at %v", e.rate, e.mean.Round(100*time.Microsecond))
}

// put writes the present time, from which a watcher can tell its lag.
func put(key int) clientv3.Op {
	return clientv3.OpPut(fmt.Sprint(prefix, key), fmt.Sprintf("%0*d", valueBytes, time.Now().UnixNano()))
}

// prepare writes the keys, and opens the workload's watchers.
func (p plan) prepare(ctx context.Context, client *clientv3.Client) error {
	var puts []clientv3.Op
	for key := range keys {
		if puts = append(puts, put(key)); p.workload == "watches" {
			events := client.Watch(ctx, fmt.Sprint(prefix, key))
			go func() {
				for range events { // until the client is closed
				}
			}()
		}
	}
	_, err := client.Txn(ctx).Then(puts...).Commit()
	for i := 0; p.fault == job && i < 24 && err == nil; i++ { // a job needs data
		_, err = client.Put(ctx, fmt.Sprint("/bulk/", i), strings.Repeat("x", 1<<20))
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
	default:
		return put(key)
	}
}

// run sends requests for a time, and waits for their responses.
func (p plan) run(ctx context.Context, clients []*clientv3.Client, duration time.Duration) (e experience) {
	var (
		running      sync.WaitGroup
		mu           sync.Mutex // guards the three below
		n            int
		served, lost time.Duration
	)
	began := time.Now()
	more := func() bool { return time.Since(began) < duration && ctx.Err() == nil }
	request := func() {
		sent := time.Now()
		_, err := clients[rand.IntN(len(clients))].Do(ctx, p.next())
		if err != nil {
			_ = probe.Sleep(ctx, backoff) // more notices a cancellation
		}
		took := time.Since(sent)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			lost += took
		} else {
			n, served = n+1, served+took
		}
	}
	for i := 0; p.saturating && i < inFlight; i++ {
		running.Go(func() {
			for more() {
				request()
			}
		})
	}
	for ticks := time.Tick(lightEvery); !p.saturating && more(); <-ticks {
		running.Go(request)
	}
	running.Wait()
	if e.failed = lost.Seconds() / (lost + served).Seconds(); n > 0 {
		e.mean = served / time.Duration(n)
		e.rate = float64(n) / time.Since(began).Seconds()
	}
	return e
}
