// Package readlimit delays the reads that match a rule with read-bytes-per-second.
//
// A rule works like a link of that speed: a read passes after the time that its response would take on that link. An
// idle rule has one second's worth in hand. Reads take turns on the link in small packets, and the large ones use it one
// at a time, so a small read never waits for a large one.
package readlimit

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/internal/sleep"
	"sluice/mailbox"
	"sluice/stages/propose"
)

const (
	burst = time.Second
	// packet is the time of one turn on the link, and smallMax the time above which a read is large.
	packet, smallMax = 20 * time.Millisecond, 250 * time.Millisecond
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

// rule has two locks, whose waiters can give up.
type rule struct {
	propose.Share
	large chan struct{} // a large read holds it throughout
	turn  chan struct{} // guards paid
	paid  time.Time     // when the link has carried all packets so far
}

// find returns the rule for s, which keeps its state if the set has it.
func (set *ruleSet) find(s propose.Share) *rule {
	if set != nil {
		if i := slices.IndexFunc(set.list, func(r *rule) bool { return r.Share == s }); i >= 0 {
			return set.list[i]
		}
	}
	return &rule{Share: s, large: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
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

func (l *Limiter) pay(ctx context.Context, r *rule, bytes int64) error {
	const secondsMax = 1 << 30 // fits a Duration
	left := time.Duration(min(float64(bytes)/float64(r.ReadBytesPerSecond), secondsMax) * float64(time.Second))
	w := waiter{gate: &l.Gate}
	defer w.leave()
	if left > smallMax {
		if !w.lock(ctx, r.large) {
			return ctx.Err()
		}
		defer func() { <-r.large }()
	}
	for ; left > 0; left -= packet {
		if !slices.Contains(l.current().list, r) {
			return errRulesChanged
		}
		if !w.send(ctx, r, min(left, packet)) {
			return ctx.Err()
		}
	}
	return nil
}

// waiter counts a read at the gate, from the first time that it must wait. Its methods return false if ctx has ended.
type waiter struct {
	gate    *mailbox.Gate
	counted bool
}

func (w *waiter) enter() {
	if !w.counted {
		w.counted = true
		w.gate.Add(1)
	}
}

func (w *waiter) leave() {
	if w.counted {
		w.gate.Add(-1)
	}
}

func (w *waiter) lock(ctx context.Context, lock chan struct{}) bool {
	select {
	case lock <- struct{}{}:
		return true
	default:
	}
	w.enter()
	select {
	case lock <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// send takes one turn on the link.
func (w *waiter) send(ctx context.Context, r *rule, takes time.Duration) bool {
	if !w.lock(ctx, r.turn) {
		return false
	}
	defer func() { <-r.turn }()
	if idle := time.Now().Add(-burst); r.paid.Before(idle) {
		r.paid = idle
	}
	r.paid = r.paid.Add(takes)
	if time.Until(r.paid) <= 0 {
		return true
	}
	w.enter()
	return sleep.For(ctx, time.Until(r.paid))
}
