// Package readlimit delays the reads that match a rule with read-bytes-per-second.
//
// A rule works like a link of that speed. Its reads pass in the order of their arrival, each after the time that its
// response would take on that link. An idle rule has one second's worth in hand. A read that gives up costs nothing.
package readlimit

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"sluice/internal/periodic"
	"sluice/internal/sleep"
	"sluice/mailbox"
	"sluice/stages/propose"
)

const (
	burst = time.Second
	// recheckEvery is how soon a waiting read follows a change of the rules.
	recheckEvery = periodic.Step
)

// Span is a range of keys, as in a request: End is empty for one key, and a zero byte for all keys from Key on.
type Span struct{ Key, End []byte }

// overlaps reports whether the span can contain a key with the prefix.
func (s Span) overlaps(prefix []byte) bool {
	if bytes.HasPrefix(s.Key, prefix) {
		return true
	}
	unbounded := len(s.End) == 1 && s.End[0] == 0
	return bytes.Compare(s.Key, prefix) < 0 && (unbounded || bytes.Compare(s.End, prefix) > 0)
}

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

type rule struct {
	propose.Share
	turn chan struct{} // a lock whose waiters can give up; it guards paid
	paid time.Time     // when the link has carried all reads so far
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
				set.list = append(set.list, &rule{Share: s, turn: make(chan struct{}, 1)})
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

// Wait returns when every rule that matches a read lets it pass, or with the error of ctx. size returns the bytes of
// its response, and is called only if a rule matches.
func (l *Limiter) Wait(ctx context.Context, user string, spans []Span, size func() int64) error {
	set, bytes := l.current(), int64(-1)
	for _, r := range set.list {
		if !r.matches(user, spans) {
			continue
		}
		if bytes < 0 {
			bytes = size()
		}
		err := l.pay(ctx, set, r, bytes)
		if errors.Is(err, errRulesChanged) {
			return l.Wait(ctx, user, spans, size)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *rule) matches(user string, spans []Span) bool {
	if r.OfUser {
		return r.User == user
	}
	for _, s := range spans {
		if s.overlaps([]byte(r.Prefix)) {
			return true
		}
	}
	return false
}

func (l *Limiter) pay(ctx context.Context, set *ruleSet, r *rule, bytes int64) error {
	select {
	case r.turn <- struct{}{}:
	default:
		l.Gate.Add(1)
		select {
		case r.turn <- struct{}{}:
			l.Gate.Add(-1)
		case <-ctx.Done():
			l.Gate.Add(-1)
			return ctx.Err()
		}
	}
	defer func() { <-r.turn }()
	const secondsMax = 1 << 30 // fits a Duration
	start := time.Now().Add(-burst)
	if r.paid.After(start) {
		start = r.paid
	}
	due := start.Add(time.Duration(min(float64(bytes)/float64(r.ReadBytesPerSecond), secondsMax) * float64(time.Second)))
	if time.Until(due) > 0 {
		l.Gate.Add(1)
		defer l.Gate.Add(-1)
	}
	for time.Until(due) > 0 {
		if l.current() != set {
			return errRulesChanged
		}
		if !sleep.For(ctx, min(time.Until(due), recheckEvery)) {
			return ctx.Err()
		}
	}
	r.paid = due
	return nil
}
