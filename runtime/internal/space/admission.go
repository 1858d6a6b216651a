package space

import (
	"context"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/internal/worker"
	"sluice/stages/apply"
	"sluice/stages/propose"
)

// Gate names the reserve in the details of a rejection.
const Gate propose.Gate = "volume-reserve-bytes"

const (
	pollInterval = 2 * time.Millisecond
	// reclaimGrace is how long a write that does not fit waits for a snapshot to release log segments.
	reclaimGrace = 500 * time.Millisecond
)

// Admit waits until a client's write of this size fits on the volumes. If it does not fit even after the earlier
// writes, Admit raises the alarm and rejects it. After a nil error, the caller calls Done when the write has ended.
func (g *Guard) Admit(ctx context.Context, bytes int64) error {
	s := g.volumes
	s.inFlight.Add(bytes)
	if s.accepted.Add(bytes) <= s.limit.Load() {
		return nil
	}
	s.inFlight.Add(-bytes)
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

// awaitRoom polls, because neither the file system nor other programs announce free space. The caller holds turn.
func (g *Guard) awaitRoom(ctx context.Context, bytes int64) error {
	var lackingSince time.Time
	for {
		r := g.volumes.read()
		if bytes <= r.allowance() {
			g.volumes.inFlight.Add(bytes)
			g.volumes.accepted.Add(bytes)
			return nil
		}
		v, lacking := r.lacking(bytes)
		if !lacking || lackingSince.IsZero() {
			lackingSince = time.Now()
		}
		if lacking && (g.shortage.Load() != nil || time.Since(lackingSince) > reclaimGrace) {
			if err := g.raise(ctx, v, bytes); err != nil {
				g.env.Log.Debug("failed to raise the NOSPACE alarm", zap.Error(err)) // the next write tries again
			}
			return &propose.Refused{Gate: Gate, Limit: v.reserve, Value: v.free, Reason: apply.ErrNoSpace}
		}
		if err := worker.Sleep(ctx, g.env, pollInterval); err != nil {
			if ctx.Err() == nil {
				return propose.ErrStopped
			}
			return ctx.Err()
		}
	}
}

// Accept reports whether a peer's entries of this size fit above the floor. earlier is the size of the entries that
// the caller has accepted but not passed on yet. It does not wait.
func (g *Guard) Accept(bytes, earlier int64) bool {
	if g.volumes.accepted.Add(bytes) <= g.volumes.limit.Load() {
		return true
	}
	r := g.volumes.read()
	g.volumes.accepted.Add(earlier + bytes)
	r.load.Queued += earlier
	if _, blocked := r.blocking(bytes, Load{}); blocked {
		g.droppedBytes.Store(bytes)
	}
	if _, short := r.short(); short {
		g.wake.Notify()
	}
	_, blocked := r.blocking(bytes, r.load)
	return !blocked
}
