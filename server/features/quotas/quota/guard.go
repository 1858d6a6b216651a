// Package quota enforces the bytes-max and keys-max of admission-shares before a write is proposed.
//
// A quota covers the live keys of a prefix. History does not count: a delete only turns live bytes into history, so the
// prefix's clients could never get below such a quota by themselves.
//
// The usage comes from the member's own view, so nothing is stored or replicated, and applying an entry never depends
// on a quota. A write reserves its growth until it is applied, so the writes through one member cannot overshoot
// together. Writes through other members count once this one has applied them. No member admits more than the room that
// it sees, so the worst case for three members is three times the limit.
//
// Writes through one member can still overshoot in four ways. Small updates of Kubernetes objects are exempt. A write
// that has timed out keeps its room for one more request timeout, and may commit later. A write is measured against the
// keys that exist when it is admitted, so it can add more if a concurrent request deletes or shrinks the same keys. And
// the revision numbers and lease ID of a rewritten key can grow by a few bytes.
package quota

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/internal/gates"
	"sluice/internal/text"
	"sluice/mailbox"
	"sluice/runtime/settings"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/propose"
	"sluice/stages/wire"
	"sluice/tracing"
)

// logInterval is the least time between two log lines for one quota.
const logInterval = time.Minute

// Config connects a Guard to its member.
type Config struct {
	// Auth returns the published permissions. Without it, every write counts as permitted.
	Auth    func() *auth.Table
	Rules   func() *propose.Shares  // those in force
	Read    func(func(*apply.View)) // holds the published view during the call
	Barrier func(ctx context.Context, trip *tracing.Trip) error
	Propose func(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error)
}

// Guard admits writes as far as their prefixes have room. It is safe for concurrent use.
type Guard struct {
	Gate mailbox.Gate // writes that wait for room in a prefix

	env     worker.Env
	cfg     Config
	current atomic.Pointer[ruleSet]

	mu sync.Mutex // guards all accounts and changes of current
}

// ruleSet has the quotas of one value of admission-shares.
type ruleSet struct {
	source *propose.Shares
	rules  []rule
}

type rule struct {
	propose.Share
	position int // in admission-shares, from 1
	span     span
	account  *account
}

// account is the state of one prefix. It survives a change of the rules.
type account struct {
	reserved, released amount        // running totals
	nextRelease        chan struct{} // closed and replaced when a reservation ends
	exceeded           int64         // writes that were refused or warned about
	loggedAt           time.Time
}

// claim is a write's demand on one quota.
type claim struct {
	*rule
	growth
	used amount
	// The account's, read before used.
	released    amount
	nextRelease <-chan struct{}
}

// NewGuard returns a guard in front of cfg.Propose.
func NewGuard(env worker.Env, cfg Config) *Guard {
	g := &Guard{env: env, cfg: cfg}
	g.current.Store(&ruleSet{})
	return g
}

// rules returns the quotas in force.
func (g *Guard) rules() []rule {
	if set := g.current.Load(); set.source == g.cfg.Rules() {
		return set.rules
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	set := &ruleSet{source: g.cfg.Rules()}
	for i, share := range set.source.List() {
		if !share.HasQuota() {
			continue
		}
		r := rule{Share: share, position: i + 1, span: prefixSpan(share.Prefix)}
		r.account = &account{nextRelease: make(chan struct{})}
		for _, old := range g.current.Load().rules {
			if old.Prefix == r.Prefix {
				r.account = old.account
			}
		}
		set.rules = append(set.rules, r)
	}
	g.current.Store(set)
	return set.rules
}

// Propose passes r on, unless it would exceed a quota. A write without permission bypasses all rules for prefixes, so
// that it neither uses them up nor learns of them, and gets its error from apply.
func (g *Guard) Propose(ctx context.Context, r *wire.Request, lane propose.Lane) (wire.Result, error) {
	if g.cfg.Rules() != nil {
		if denied, err := g.denied(ctx, r); err != nil {
			return wire.Result{}, err
		} else if denied {
			return g.cfg.Propose(propose.Denied(ctx), r, lane)
		}
	}
	if r.Put == nil && r.Txn == nil || !g.cfg.Rules().HasQuota() {
		return g.cfg.Propose(ctx, r, lane)
	}
	claims, err := g.admit(ctx, r)
	if err != nil {
		return wire.Result{}, err
	}
	if len(claims) == 0 {
		return g.cfg.Propose(ctx, r, lane)
	}
	// The reservation must last exactly until the outcome, even if the client leaves before.
	result, err := g.cfg.Propose(propose.AwaitOutcome(ctx), r, lane)
	if mayStillApply(err) {
		time.AfterFunc(g.env.RequestTimeout, func() { g.release(claims) })
	} else {
		g.release(claims)
	}
	return result, err
}

// mayStillApply reports whether err leaves the outcome of an awaited proposal open.
func mayStillApply(err error) bool {
	return errors.Is(err, propose.ErrTimeout) || errors.Is(err, propose.ErrTimeoutLeaderFail) ||
		errors.Is(err, propose.ErrTimeoutConnectionLost)
}

// admit reserves room for r, and waits while that depends on the outcome of in-flight writes.
func (g *Guard) admit(ctx context.Context, r *wire.Request) ([]claim, error) {
	op := wire.RequestOp{Put: r.Put, Txn: r.Txn}
	var timeout <-chan time.Time
	var endWait func()
	defer func() {
		if endWait != nil {
			endWait()
		}
	}()
	for upToDate := false; ; {
		claims := g.claims(op)
		if len(claims) == 0 {
			return nil, nil
		}
		claims = g.measure(op, claims)
		blocking, over := g.reserve(claims)
		if blocking != nil && endWait == nil {
			endWait = r.Trip.BeginWait(gates.PrefixQuota, &g.Gate)
		}
		switch {
		case blocking == nil:
			return claims, nil
		case over != nil && upToDate:
			return nil, g.refuse(r, blocking.rule, over)
		case over != nil: // the client may have made room through another member
			if err := g.cfg.Barrier(ctx, nil); err != nil {
				return nil, err
			}
			upToDate = true
			continue
		case timeout == nil:
			timeout = time.After(g.env.RequestTimeout)
		}
		select {
		case <-blocking.nextRelease:
		case <-timeout:
			return nil, propose.ErrTimeout
		case <-g.env.Stopping:
			return nil, propose.ErrStopped
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// claims returns an unmeasured claim for each quota under which op puts a key.
func (g *Guard) claims(op wire.RequestOp) (claims []claim) {
	rules := g.rules()
	for i := range rules {
		if anyPut(op, func(p *wire.PutRequest) bool { return rules[i].span.contains(p.Key) }) {
			claims = append(claims, claim{rule: &rules[i]})
		}
	}
	return claims
}

// measure fills in the claims of op and keeps those that add something.
//
// It reads the accounts before the view, and holds no lock while it reads the view. A write that ends in between is
// counted twice, never missed, and has closed the claim's nextRelease.
func (g *Guard) measure(op wire.RequestOp, claims []claim) []claim {
	g.mu.Lock()
	for i := range claims {
		c := &claims[i]
		c.released, c.nextRelease = c.account.released, c.account.nextRelease
	}
	g.mu.Unlock()

	g.cfg.Read(func(view *apply.View) {
		if isSmallKubernetesUpdate(view.KV, op) {
			claims = nil
		}
		for i := range claims {
			c := &claims[i]
			c.growth, _ = growthOf(view.KV, c.span, op, nil)
			if c.gross != (amount{}) {
				c.used = c.span.live(view.KV)
			}
		}
	})
	return slices.DeleteFunc(claims, func(c claim) bool { return c.gross == amount{} })
}

// reserve reserves all claims or none. In the latter case it returns one that does not fit, and the limit that it
// exceeds. Without such a limit, it may fit once a reservation has ended.
func (g *Guard) reserve(claims []claim) (blocking *claim, over *excess) {
	g.mu.Lock()
	for i := 0; i < len(claims) && over == nil; i++ {
		if c := &claims[i]; !c.WarnOnly {
			var wait bool
			over, wait = decide(&c.Share, c.used, c.account.reserved.minus(c.released), c.growth)
			if over != nil || wait {
				blocking = c
			}
		}
	}
	if blocking != nil {
		g.mu.Unlock()
		return blocking, over
	}
	for _, c := range claims {
		c.account.reserved = c.account.reserved.plus(c.gross)
	}
	g.mu.Unlock()
	for _, c := range claims {
		if over := exceeds(&c.Share, c.used, c.net); over != nil {
			g.report(c.rule, over)
		}
	}
	return nil, nil
}

func (g *Guard) release(claims []claim) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range claims {
		a := c.account
		close(a.nextRelease)
		a.released, a.nextRelease = a.released.plus(c.gross), make(chan struct{})
	}
}

// refuse returns the error for a write that exceeds a quota. A user who may not write its keys learns nothing about
// them, and gets the error that apply would return.
func (g *Guard) refuse(r *wire.Request, quota *rule, over *excess) (err error) {
	who := auth.Identity{User: r.Username, Revision: r.AuthRevision}
	g.cfg.Read(func(view *apply.View) {
		anyPut(wire.RequestOp{Put: r.Put, Txn: r.Txn}, func(p *wire.PutRequest) bool {
			err = view.Auth.CheckPut(who, p.Key)
			return err != nil
		})
	})
	if err != nil {
		return err
	}
	g.report(quota, over)
	return &propose.Refused{
		Gate: over.gate, Limit: over.limit, Value: over.used, Share: quota.Name(),
		Reason: fmt.Errorf("%w: %s", propose.ErrPrefixQuota, describe(quota, over)),
	}
}

// describe spells the part of a rule that is exceeded.
func describe(quota *rule, over *excess) string {
	unit := settings.Messages
	if over.gate == propose.GateShareBytesMax {
		unit = settings.Bytes
	}
	option := strings.TrimPrefix(string(over.gate), "share-")
	return fmt.Sprintf("prefix=%s:%s=%s", text.Key(quota.Prefix), option, unit.Format(over.limit))
}

// report counts a write that exceeds a quota, and logs it unless another was logged recently.
func (g *Guard) report(quota *rule, over *excess) {
	g.mu.Lock()
	a := quota.account
	a.exceeded++
	due := a.loggedAt.IsZero() || time.Since(a.loggedAt) >= logInterval
	if due {
		a.loggedAt = time.Now()
	}
	g.mu.Unlock()
	if due {
		g.env.Log.Warn("a write exceeds a prefix quota", zap.String("rule", describe(quota, over)),
			zap.Int64("used", over.used), zap.Bool("refused", !quota.WarnOnly))
	}
}
