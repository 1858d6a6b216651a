// Package readlimit delays the reads that match a rule with read-bytes-per-second.
//
// A rule is a token bucket that holds one second's worth of bytes. A read that gives up is mostly refunded. So that
// a small read never waits for a large one, each class of size has a bucket and a queue of its own. A read also counts
// against the larger classes, and twice against its own while one of those is in debt.
package readlimit

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/internal/sleep"
	"sluice/mailbox"
	"sluice/stages/propose"
)

const (
	// rulesInterval is how soon a waiting read notices that its rule is gone.
	rulesInterval = 100 * time.Millisecond
	// marginDivisor reserves a part of a queued read's timeout for its response. In a long queue, every read would
	// otherwise pass just before its deadline, and use the rate for nothing.
	marginDivisor = 10
)

// Limiter applies a member's current rules. It is safe for concurrent use.
type Limiter struct {
	// Shares returns the current rules. Its result changes with them.
	Shares func() *propose.Shares
	// Gate measures the waits.
	Gate mailbox.Gate

	rules atomic.Pointer[ruleSet] // any read replaces it
}

// ruleSet has the rules of source that limit reads.
type ruleSet struct {
	source *propose.Shares
	list   []*rule
}

// find returns the rule for s, which keeps its state if the set has it.
func (set *ruleSet) find(s propose.Share) *rule {
	if set != nil {
		if i := slices.IndexFunc(set.list, func(r *rule) bool { return r.Share == s }); i >= 0 {
			return set.list[i]
		}
	}
	return newRule(s)
}

func (l *Limiter) current() *ruleSet {
	for {
		old := l.rules.Load()
		source := l.Shares()
		if old != nil && old.source == source {
			return old
		}
		set := &ruleSet{source: source}
		for _, s := range source.List() {
			if s.ReadBytesPerSecond > 0 {
				set.list = append(set.list, old.find(s))
			}
		}
		if l.rules.CompareAndSwap(old, set) {
			return set
		}
	}
}

// Active reports whether any rule limits reads.
func (l *Limiter) Active() bool { return len(l.current().list) > 0 }

var errRulesChanged = errors.New("the rules have changed")

// Wait returns when every rule lets a read pass, or with the error of ctx. size returns the bytes of the response that
// are for keys with a prefix. limited is false if no rule had anything to count.
func (l *Limiter) Wait(ctx context.Context, user string, size func(prefix string) int64) (limited bool, err error) {
	var rules errgroup.Group
	for _, r := range l.current().list {
		if r.OfUser && r.User != user {
			continue
		}
		if bytes := size(r.Prefix); bytes > 0 {
			limited = true
			rules.Go(func() error { return l.pay(ctx, r, bytes) })
		}
	}
	err = rules.Wait()
	if errors.Is(err, errRulesChanged) {
		_, err = l.Wait(ctx, user, size)
	}
	return limited, err
}

// pay waits until r admits a read.
func (l *Limiter) pay(ctx context.Context, r *rule, bytes int64) error {
	counted := false
	waits := func() {
		if !counted {
			counted = true
			l.Gate.Add(1)
		}
	}
	defer func() {
		if counted {
			l.Gate.Add(-1)
		}
	}()
	own, larger := r.classesFor(bytes)
	var margin time.Duration
	select {
	case own.head <- struct{}{}:
	default:
		waits()
		if deadline, ok := ctx.Deadline(); ok {
			margin = time.Until(deadline) / marginDivisor
		}
		select {
		case own.head <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	reservation := own.reserve(ctx, bytes, margin)
	if reservation == nil {
		<-own.head
		waits()
		return l.delay(ctx, r, math.MaxInt64) // an early error would make its client retry faster
	}
	defer func() { <-own.head }()
	if delay := reservation.Delay(); delay > 0 {
		waits()
		if err := l.delay(ctx, r, delay); err != nil {
			reservation.Cancel()
			return err
		}
	}
	now, owed := time.Now(), false
	for _, c := range larger {
		owed = owed || c.bucket.TokensAt(now) < 0
		c.bucket.ReserveN(now, tokens(bytes))
	}
	if owed { // at its full rate, this class would leave nothing for the larger reads
		own.bucket.ReserveN(now, tokens(bytes))
	}
	return nil
}

// delay waits for d, unless ctx ends or r is removed.
func (l *Limiter) delay(ctx context.Context, r *rule, d time.Duration) error {
	for began := time.Now(); time.Since(began) < d; {
		if !slices.Contains(l.current().list, r) {
			return errRulesChanged
		}
		if !sleep.For(ctx, min(d-time.Since(began), rulesInterval)) {
			return ctx.Err()
		}
	}
	return nil
}
