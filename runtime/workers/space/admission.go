package space

import (
	"context"
	"time"

	"go.uber.org/zap"

	"sluice/internal/gates"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/propose"
	"sluice/tracing"
)

// Gate names the reserve in the details of a rejection.
const Gate propose.Gate = gates.VolumeReserve

const (
	pollInterval = 2 * time.Millisecond
	// reclaimGrace is how long a write that does not fit waits for a snapshot to release log segments.
	reclaimGrace = 500 * time.Millisecond
)

// Admit waits until a client's write of this size fits on this member and on a quorum. If it does not fit even after
// the earlier writes, Admit rejects it: with NOSPACE if too few voters have room, and otherwise with ErrOutOfSpace.
// After a nil error, the caller calls Done when the write has ended.
func (g *Guard) Admit(ctx context.Context, trip *tracing.Trip, bytes int64) error {
	s := g.volumes
	s.inFlight.Add(bytes)
	if s.accepted.Add(bytes) <= s.limit.Load() {
		return nil
	}
	s.inFlight.Add(-bytes)
	defer trip.BeginWait(gates.VolumeReserve, &g.Gate)()
	limited, cancel := context.WithTimeout(ctx, g.env.RequestTimeout)
	defer cancel()
	err := g.lock(limited)
	if err == nil {
		err = g.awaitRoom(limited, bytes)
		g.unlock()
	}
	switch {
	case err == nil || err != limited.Err():
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return &propose.Refused{Gate: Gate, Retry: time.Second, Reason: propose.ErrTooManyRequests}
}

// Done ends a write that Admit has admitted.
func (g *Guard) Done(bytes int64) { g.volumes.inFlight.Add(-bytes) }

func (g *Guard) lock(ctx context.Context) error {
	select {
	case g.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *Guard) unlock() { <-g.turn }

// awaitRoom polls, because neither the file system nor other programs announce free space. The caller holds turn.
func (g *Guard) awaitRoom(ctx context.Context, bytes int64) error {
	var lackingSince time.Time
	for {
		r := g.volumes.read()
		admitted := bytes <= r.allowance() || g.useCredit(ctx, r, bytes)
		v, lacking := r.lacking(bytes)
		if !lacking || lackingSince.IsZero() {
			lackingSince = time.Now()
		}
		if !admitted && lacking && (g.Shortage() != nil || time.Since(lackingSince) > reclaimGrace) {
			g.markLow(v, bytes)
			if err := g.refusal(ctx, r, v, bytes); err != nil {
				return err
			}
			// A quorum is close to its reserves, but has not reached them. Single writes take it there.
			admitted = r.inFlight == 0 && r.fitsAboveFloor(bytes)
		}
		if admitted {
			g.volumes.inFlight.Add(bytes)
			g.volumes.accepted.Add(bytes)
			return nil
		}
		if err := worker.Sleep(ctx, g.env, pollInterval); err != nil {
			if ctx.Err() == nil {
				return propose.ErrStopped
			}
			return ctx.Err()
		}
	}
}

// useCredit reports whether a write may use this member's reserve, because a quorum has room for it. Credit is bounded
// so that the peers are asked again long before their reserves are gone. The caller holds turn.
func (g *Guard) useCredit(ctx context.Context, r reading, bytes int64) bool {
	if !r.fitsAboveFloor(bytes) {
		return false
	}
	if g.credit < bytes {
		g.fetch(ctx)
		g.credit = min(g.voters(r).room()-r.inFlight, max(windowBytes, bytes))
	}
	if g.credit < bytes {
		return false
	}
	g.credit -= bytes
	return true
}

// refusal returns the error for a write that v has no room for, or nil if waiting may help.
func (g *Guard) refusal(ctx context.Context, r reading, v volume, bytes int64) error {
	if g.voters(r).needAlarm() {
		g.fetch(ctx)
	}
	if vs := g.voters(r); vs.needAlarm() {
		if err := g.setAlarm(ctx, vs); err != nil {
			g.env.Log.Debug("failed to raise the NOSPACE alarm", zap.Error(err)) // RunAlarm tries again
		}
		return &propose.Refused{Gate: Gate, Limit: v.reserve, Value: v.free, Reason: apply.ErrNoSpace}
	}
	if v, blocked := r.blocking(bytes, Load{}); blocked {
		return &propose.Refused{Gate: Gate, Limit: v.floor(), Value: v.free, Reason: ErrOutOfSpace}
	}
	return nil
}

// accept reports whether a peer's entries of this size fit above the floor. earlier is the size of the entries that
// the caller has accepted but not passed on yet. It does not wait.
func (g *Guard) accept(bytes, earlier int64, fromLeader bool) bool {
	if g.volumes.accepted.Add(bytes) <= g.volumes.limit.Load() {
		return true
	}
	r := g.volumes.read()
	g.volumes.accepted.Add(earlier + bytes)
	r.load.Queued += earlier
	if v, blocked := r.blocking(bytes, Load{}); blocked {
		g.markLow(v, bytes)
		// If no quorum has room, neither the alarm nor a delete can commit before these entries do.
		r.needed = fromLeader && g.voters(r).needAlarm()
		v, blocked = r.blocking(bytes, Load{})
		if blocked && fromLeader {
			g.fallBehind(v)
		}
	} else if v, short := r.short(); short {
		g.markLow(v, 0)
	}
	_, blocked := r.blocking(bytes, r.load)
	return !blocked
}
