//go:build integration || long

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

func (t *tally) violations() (n int) {
	for _, event := range violations {
		n += t.count(event)
	}
	return n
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

// habit is what a contender does about a call that takes too long.
type habit struct {
	name    string
	cancels bool // otherwise the call goes on beside its successors
	repeats bool // a release, until it succeeds; otherwise it sometimes asks for the lock again instead
}

var (
	cancelsOnly = habit{name: "clients that cancel", cancels: true}
	habits      = []habit{
		{name: "clients that repeat", repeats: true},
		{name: "clients that cancel and repeat", cancels: true, repeats: true},
		cancelsOnly,
	}
)

// usable returns the routes on which a lock has one holder for clients with this habit.
func (h habit) usable(routes []route) []route {
	return slices.DeleteFunc(slices.Clone(routes), func(r route) bool { return r.hidesCancellation && !h.repeats })
}

// contender takes one lock, or wins one election, over and over with the same lease.
type contender struct {
	service   queueService
	habit     habit
	abandoned *sync.WaitGroup // calls that go on without their caller
	name      string
	lease     int64
	holders   *atomic.Int32 // shared by the contenders for name
	inFlight  chan struct{} // has an element for each of those
	routes    []route
	reader    *clientv3.Client
	rng       *rand.Rand
	tally     *tally

	failedAt time.Time // of its last failed call
	resigned int64     // create revision of the last key that it has resigned
}

func (c *contender) run(ctx context.Context) {
	for ctx.Err() == nil {
		held, r, err := c.attempt(ctx, failedAcquire, func(ctx context.Context, r route) (*electionpb.LeaderKey, error) {
			return c.service.acquire(ctx, r, c.name, c.lease)
		})
		if err == nil {
			c.tally.add(acquired, "")
			c.tally.add(acquiredBy(c.service, c.habit, r), "")
			c.hold(ctx, held)
			c.release(ctx, held)
		}
	}
}

func acquiredBy(s queueService, h habit, r route) string {
	return acquired + " by " + s.name + " of " + h.name + " over " + r.kind
}

// queueCall acquires or releases.
type queueCall func(context.Context, route) (*electionpb.LeaderKey, error)

// abandonedMax bounds a contender's calls in flight. Without a bound, an overloaded cluster would never recover.
const abandonedMax = 4

// abandon waits for a call until patience ends, and lets it run until ctx ends.
func (c *contender) abandon(ctx, patience context.Context, call queueCall, r route) (*electionpb.LeaderKey, error) {
	select {
	case c.inFlight <- struct{}{}:
	case <-patience.Done():
		return nil, patience.Err()
	}
	var held *electionpb.LeaderKey
	result := make(chan error, 1)
	c.abandoned.Go(func() {
		defer func() { <-c.inFlight }()
		var err error
		held, err = call(ctx, r)
		result <- err
	})
	select {
	case err := <-result:
		return held, err
	case <-patience.Done():
		return nil, patience.Err()
	}
}

// attempt makes a call on a random route. It gives up after a random time: by a deadline, by hanging up, or by
// no longer waiting.
func (c *contender) attempt(
	ctx context.Context, failure string, call queueCall,
) (held *electionpb.LeaderKey, r route, err error) {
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
	r = c.routes[c.rng.IntN(len(c.routes))]
	if c.habit.cancels {
		held, err = call(limited, r)
	} else {
		held, err = c.abandon(ctx, limited, call, r)
	}
	if err == nil {
		return held, r, nil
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
	return nil, r, err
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

// release repeats a failed call. Depending on the habit, it sometimes leaves the outcome open.
func (c *contender) release(ctx context.Context, held *electionpb.LeaderKey) {
	for ctx.Err() == nil {
		_, _, err := c.attempt(ctx, failedRelease, func(ctx context.Context, r route) (*electionpb.LeaderKey, error) {
			return nil, c.service.release(ctx, r, held)
		})
		if err == nil {
			c.resigned = held.Rev
			return
		}
		if !c.habit.repeats && c.rng.IntN(4) == 0 {
			return
		}
	}
}

func (c *contender) upTo(most time.Duration) time.Duration {
	return time.Duration(c.rng.Int64N(int64(most)))
}

func (c *contender) String() string {
	return fmt.Sprintf("%s of %s/%x, one of the %s", c.service.name, c.name, c.lease, c.habit.name)
}
