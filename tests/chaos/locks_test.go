//go:build integration || long

package chaos

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

var (
	acquisitionsFlag = flag.Int("acquisitions", 1000, "the least number of acquisitions in TestLockHasOneHolder")
	contendedLocks   = flag.Int("locks", 64, "the number of locks and elections that contenders compete for")
)

const (
	contendersPerLock = 3
	// longRunFaults is about how many faults a long run has. Most acquisitions happen between them.
	longRunFaults = 60
	// acquisitionsMin is how many acquisitions follow each fault.
	acquisitionsMin = 64
	// lastingTTL, in seconds, outlasts every run without a renewal.
	lastingTTL = 7 * 24 * 3600
)

// contend starts the contenders. They end with ctx, and done waits for that.
func contend(
	ctx context.Context, t *testing.T, c *process.Cluster, routes []route, habits []habit, seed uint64,
) (_ *tally, done func()) {
	counts, client := newTally(), testkit.Connect(t, c)
	var contenders []*contender
	var running sync.WaitGroup
	for i := range *contendedLocks {
		holders, habit := new(atomic.Int32), habits[i/len(queueServices)%len(habits)]
		for range contendersPerLock {
			lease, err := client.Grant(wait.Context(t), lastingTTL)
			testkit.Check(t, err)
			contenders = append(contenders, &contender{
				service: queueServices[i%len(queueServices)], name: fmt.Sprint("lock-", i), lease: int64(lease.ID),
				holders: holders, habit: habit, routes: habit.usable(routes), reader: client, tally: counts,
				abandoned: &running, inFlight: make(chan struct{}, abandonedMax),
				rng: rand.New(rand.NewPCG(seed, uint64(2+len(contenders)))),
			})
		}
	}
	for _, each := range contenders {
		running.Go(func() { each.run(ctx) })
	}
	return counts, running.Wait
}

// awaitMore waits for n more acquisitions, for as long as they keep coming.
func awaitMore(t *testing.T, counts *tally, n int) {
	for enough := counts.count(acquired) + n; counts.count(acquired) < enough; {
		next := min(enough, counts.count(acquired)+acquisitionsMin)
		wait.For(t, "more acquisitions", func() bool { return counts.count(acquired) >= next })
	}
}

// judgeHolds fails at a violation, and unless each route, habit and needed event has occurred.
func judgeHolds(t *testing.T, counts *tally, routes []route, habits []habit, needed ...string) {
	for _, event := range violations {
		if n := counts.count(event); n > 0 {
			t.Errorf("%d %s; the first: %s", n, event, counts.first[event])
		} else {
			t.Logf("0 %s", event)
		}
	}
	for _, h := range habits {
		for _, r := range h.usable(routes) {
			for _, s := range queueServices {
				needed = append(needed, acquiredBy(s, h, r))
			}
		}
	}
	for _, event := range needed {
		if counts.count(event) == 0 {
			t.Errorf("there were no %s, so the run proves nothing", event)
		}
	}
}

// The deadlines are spread from zero to twice the time that a call takes, so they end before the key is written, during
// its commit, and while the response is under way. Nobody retries.
func TestCallThatTimesOutOnAFreeLockLeavesNoKey(t *testing.T) {
	const callers, timeoutsEach = 4, 250
	s := seed(t)
	c := cluster(t, false, programs(t, kinds()...))
	client := testkit.Connect(t, c)
	lease, err := client.Grant(wait.Context(t), lastingTTL)
	testkit.Check(t, err)
	var routes []route
	for _, m := range c.Members {
		routes = append(routes, grpcRoute(t, "gRPC", m))
	}
	var successes atomic.Int64
	var calling sync.WaitGroup
	for i := range callers {
		calling.Go(func() {
			caller := &contender{
				service: queueServices[i%len(queueServices)], name: fmt.Sprint("free-", i), lease: int64(lease.ID),
				routes: routes, rng: rand.New(rand.NewPCG(s, uint64(i))),
			}
			successes.Add(caller.timeOut(t, timeoutsEach))
		})
	}
	calling.Wait()
	wait.Until(t, func(ctx context.Context) error {
		r, err := client.Get(ctx, "free-", clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil {
			return err
		}
		const timeouts = callers * timeoutsEach
		result := fmt.Sprintf("%d of %d calls that timed out left their key; %d others met their deadline",
			r.Count, timeouts, successes.Load())
		if r.Count*100 > 2*timeouts {
			return fmt.Errorf("%s, but at most 2 %% may", result)
		}
		t.Log(result)
		return nil
	})
	if successes.Load() == 0 {
		t.Error("no call met its deadline, so none was close to it")
	}
}

// timeOut asks for new locks until n calls have timed out. It releases the others, and returns their number.
func (c *contender) timeOut(t *testing.T, n int) (successes int64) {
	var usual time.Duration // of the last call without a tight deadline
	for i := 0; n > 0; i++ {
		r, timeout, measuring := c.routes[c.rng.IntN(len(c.routes))], wait.Limit, i%5 == 0
		if !measuring {
			timeout = c.upTo(2 * usual)
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		began := time.Now()
		held, err := c.service.acquire(ctx, r, fmt.Sprint(c.name, "-", i), c.lease)
		cancel()
		switch {
		case measuring:
			usual = time.Since(began)
		case status.Code(err) == codes.DeadlineExceeded:
			n--
			continue
		default:
			successes++
		}
		if err == nil {
			err = c.service.release(wait.Context(t), r, held)
		}
		if err != nil {
			t.Error(err)
			break
		}
	}
	return successes
}
