package space

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/internal/worker"
	"sluice/stages/apply"
)

const (
	readInterval = 100 * time.Millisecond
	// alarmHoldMin keeps the alarm from flapping while the free space moves.
	alarmHoldMin = 3 * time.Second
)

// Alarm is the member's own NOSPACE alarm.
type Alarm interface {
	NoSpaceActive() bool
	ActivateNoSpace(ctx context.Context) error
	// DeactivateNoSpace leaves the alarm in place if the database has reached its quota.
	DeactivateNoSpace(ctx context.Context) error
}

// claim is a Guard's part in the alarm, which an operator and the quota can raise too.
type claim int

const (
	unclaimed claim = iota // if the alarm is active, it has another cause
	proposed               // the Guard has proposed it, with an unknown outcome
	applied                // the Guard has raised it
)

// GuardConfig connects a Guard to its member.
type GuardConfig struct {
	Proposer        Proposer
	Tables          func() apply.Tables
	RequestBytesMax int64
	Alarm           Alarm
	Load            func() Load
	Reclaim         func() // removes log files that are no longer needed, if space is scarce
}

// Guard admits entries as far as the volumes have room, and maintains the alarm. It is safe for concurrent use.
type Guard struct {
	env     worker.Env
	cfg     GuardConfig
	volumes *Volumes
	wake    worker.Signal // of RunAlarm

	// turn is a lock that is granted in order and can be given up on. It guards the fields below.
	turn         chan struct{}
	raisedAt     time.Time // when the alarm was last needed; zero once the volumes have room again
	refusedBytes int64     // the size of the entry that did not fit
	claim        claim

	shortage     atomic.Pointer[volume] // written under turn, read by health probes; nil if there is none
	droppedBytes atomic.Int64           // a peer's entries that can never fit; Accept writes it, RunAlarm takes it
}

// NewGuard returns the Guard of the member env.
func NewGuard(env worker.Env, volumes *Volumes, cfg GuardConfig) *Guard {
	volumes.mu.Lock()
	defer volumes.mu.Unlock()
	volumes.load = cfg.Load
	return &Guard{env: env, cfg: cfg, volumes: volumes, wake: worker.NewSignal(), turn: make(chan struct{}, 1)}
}

// Shortage describes the volume because of which the member rejects writes. It returns nil if there is none.
func (g *Guard) Shortage() error {
	if v := g.shortage.Load(); v != nil {
		return errors.New(v.String())
	}
	return nil
}

// Run watches the volumes. It is separate from RunAlarm, which can wait for a quorum.
func (g *Guard) Run(ctx context.Context) error {
	if g.volumes.cfg.NoReserve {
		return nil
	}
	defer g.volumes.releaseBallast()
	return worker.Every(ctx, g.env, readInterval, func(context.Context) error {
		g.cfg.Reclaim()
		g.wake.Notify()
		g.volumes.read()
		g.volumes.allocateBallast()
		return nil
	})
}

// RunAlarm raises and disarms the alarm.
func (g *Guard) RunAlarm(ctx context.Context) error {
	return worker.Each(ctx, g.env, g.wake, func(ctx context.Context) error {
		if err := g.lock(ctx); err != nil {
			return err
		}
		err := g.review(ctx)
		g.unlock()
		if err == nil {
			return nil
		}
		if ended := worker.Sleep(ctx, g.env, g.env.Election); ended != nil {
			return ended
		}
		g.env.Log.Warn("failed to update the NOSPACE alarm", zap.Error(err))
		return nil
	})
}

func (g *Guard) lock(ctx context.Context) error {
	select {
	case g.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *Guard) unlock() { <-g.turn }

// review makes the alarm match the volumes. The caller holds turn.
func (g *Guard) review(ctx context.Context) error {
	r := g.volumes.read()
	if dropped := g.droppedBytes.Swap(0); dropped > 0 {
		if v, blocked := r.blocking(dropped, Load{}); blocked {
			return g.raise(ctx, v, dropped)
		}
	}
	if v, short := r.short(); short {
		return g.raise(ctx, v, 0)
	}
	if g.raisedAt.IsZero() {
		return nil
	}
	v, tight := r.unrelieved(g.refusedBytes)
	if !g.cfg.Alarm.NoSpaceActive() {
		g.shortage.Store(nil) // an operator has disarmed it
		if g.claim == applied {
			g.claim = unclaimed
		}
	} else if tight {
		g.shortage.Store(&v)
	}
	if tight || time.Since(g.raisedAt) < alarmHoldMin {
		return nil
	}
	// Even if the alarm seems inactive: a member that dropped entries has not applied its own alarm yet.
	if g.claim != unclaimed {
		if err := g.cfg.Alarm.DeactivateNoSpace(ctx); err != nil {
			return err
		}
	}
	g.env.Log.Info("volumes have enough free space again")
	g.raisedAt, g.refusedBytes, g.claim = time.Time{}, 0, unclaimed
	g.shortage.Store(nil)
	return nil
}

// raise activates the alarm because v has no room for an entry of this size. The caller holds turn.
func (g *Guard) raise(ctx context.Context, v volume, bytes int64) error {
	if g.raisedAt.IsZero() {
		g.volumes.discountFreePages()
	}
	g.raisedAt, g.refusedBytes = time.Now(), max(g.refusedBytes, bytes)
	if g.shortage.Swap(&v) == nil {
		g.env.Log.Warn("volume is running out of space; raising the NOSPACE alarm; "+
			"free space, or delete keys, compact and defragment", v.fields()...)
	}
	if g.cfg.Alarm.NoSpaceActive() {
		return nil
	}
	g.claim = proposed
	if err := g.cfg.Alarm.ActivateNoSpace(ctx); err != nil {
		return err
	}
	g.claim = applied
	return nil
}
