package chaos

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/internal/sleep"
	"sluice/server/rpc/electionpb"
)

// The events that a tally counts. The last four break the promise.
const (
	acquired      = "acquisitions"
	failedAcquire = "failed Lock and Campaign calls"
	failedRelease = "failed Unlock and Resign calls"
	checkedKey    = "keys read during their hold"

	overlapped    = "overlapping holds"
	lostKey       = "keys deleted during their hold"
	falseExpiry   = "calls told that a live lease has expired"
	ignoredResign = "resignations without effect"
)

var violations = []string{overlapped, lostKey, falseExpiry, ignoredResign}

// tally counts events, and keeps the details of the first of each kind.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
	first  map[string]string
}

func newTally() *tally { return &tally{counts: map[string]int{}, first: map[string]string{}} }

func (t *tally) add(event, details string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[event]++
	if t.counts[event] == 1 {
		t.first[event] = time.Now().Format(time.TimeOnly+".000 ") + details
	}
}

func (t *tally) count(event string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counts[event]
}

func (t *tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var b strings.Builder
	for _, event := range slices.Sorted(maps.Keys(t.counts)) {
		fmt.Fprintf(&b, "\n%8d %s", t.counts[event], event)
	}
	return b.String()
}

// contender takes one lock, or wins one election, over and over with the same lease.
type contender struct {
	service queueService
	name    string
	lease   int64
	holders *atomic.Int32 // shared by the contenders for name
	routes  []route
	reader  *clientv3.Client
	rng     *rand.Rand
	tally   *tally

	failedAt time.Time // of its last failed call
	resigned int64     // create revision of the last key that it has resigned
}

func (c *contender) run(ctx context.Context) {
	for ctx.Err() == nil {
		var held *electionpb.LeaderKey
		r, err := c.attempt(ctx, failedAcquire, func(ctx context.Context, r route) (err error) {
			held, err = c.service.acquire(ctx, r, c.name, c.lease)
			return err
		})
		if err == nil {
			c.tally.add(acquired, "")
			c.tally.add(acquiredBy(c.service, r), "")
			c.hold(ctx, held)
			c.release(ctx, held)
		}
	}
}

func acquiredBy(s queueService, r route) string {
	return acquired + " by " + s.name + " over " + r.kind
}

// attempt makes a call on a random route. It gives up after a random time, by a deadline or by hanging up.
func (c *contender) attempt(
	ctx context.Context, failure string, call func(context.Context, route) error,
) (route, error) {
	timeout := 200*time.Millisecond + c.upTo(600*time.Millisecond)
	if c.rng.IntN(8) == 0 {
		timeout = c.upTo(50 * time.Millisecond)
	}
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	if c.rng.IntN(2) == 0 {
		defer time.AfterFunc(timeout, cancel).Stop()
	} else {
		limited, cancel = context.WithTimeout(limited, timeout)
		defer cancel()
	}
	r := c.routes[c.rng.IntN(len(c.routes))]
	err := call(limited, r)
	if err == nil {
		return r, nil
	}
	c.failedAt = time.Now()
	c.tally.add(failure, "")
	for _, text := range []string{"session is expired", "election: not leader", "lease not found"} {
		if strings.Contains(err.Error(), text) {
			c.tally.add(falseExpiry, fmt.Sprintf("%s over %s: %v", c, r.kind, err))
		}
	}
	if limited.Err() == nil { // do not spin on a closed port
		sleep.For(ctx, c.upTo(5*time.Millisecond))
	}
	return r, err
}

// hold keeps the lock for a moment. While an abandoned call may still be under way, it also reads its key, which shows
// a loss that no rival was quick enough to use.
func (c *contender) hold(ctx context.Context, held *electionpb.LeaderKey) {
	if c.holders.Add(1) > 1 {
		c.tally.add(overlapped, c.String())
	}
	defer c.holders.Add(-1)
	if held.Rev != 0 && held.Rev <= c.resigned {
		c.tally.add(ignoredResign, c.String())
	}
	length := 10 * time.Millisecond
	if c.rng.IntN(50) == 0 {
		length = time.Second // the rivals time out while they wait
	}
	sleep.For(ctx, c.upTo(length))
	if time.Since(c.failedAt) > 5*time.Second {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	r, err := c.reader.Get(ctx, string(held.Key), clientv3.WithCountOnly())
	if err != nil {
		return
	}
	c.tally.add(checkedKey, "")
	if r.Count == 0 {
		c.tally.add(lostKey, c.String())
	}
}

// release usually repeats a failed call. Sometimes it leaves the outcome open, and the contender asks for the lock
// again.
func (c *contender) release(ctx context.Context, held *electionpb.LeaderKey) {
	for ctx.Err() == nil {
		_, err := c.attempt(ctx, failedRelease, func(ctx context.Context, r route) error {
			return c.service.release(ctx, r, held)
		})
		if err == nil {
			c.resigned = held.Rev
			return
		}
		if c.rng.IntN(4) == 0 {
			return
		}
	}
}

func (c *contender) upTo(most time.Duration) time.Duration {
	return time.Duration(c.rng.Int64N(int64(most)))
}

func (c *contender) String() string {
	return fmt.Sprintf("%s of %s/%x", c.service.name, c.name, c.lease)
}
