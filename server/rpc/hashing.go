package rpc

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"sluice/internal/gates"
	"sluice/mailbox"
	"sluice/server/rpc/calltrace"
)

// hashQueue limits concurrent password hashes, so that logins cannot take all processors. It runs them in the order
// of their arrival, and is safe for concurrent use.
type hashQueue struct {
	slots *semaphore.Weighted
	took  atomic.Int64 // by the last successful hash, in nanoseconds
	gate  mailbox.Gate // calls that wait for a slot
}

// newHashQueue returns a hashQueue that runs up to n hashes at once.
func newHashQueue(n int) *hashQueue { return &hashQueue{slots: semaphore.NewWeighted(int64(n))} }

// run waits for a slot and calls hash.
//
// Under overload, the head of the queue is always about to time out, and hashing for it would admit nobody. A call that
// has waited therefore gives way to those behind it, unless it has time for the hash and half as much again.
func (q *hashQueue) run(ctx context.Context, hash func() error) error {
	contended := false
	if !q.slots.TryAcquire(1) {
		endWait := calltrace.TripOf(ctx).BeginWait(gates.PasswordSlots, &q.gate)
		err := q.slots.Acquire(ctx, 1)
		endWait()
		contended = q.gate.Stats().Waiting > 0
		if err != nil {
			return err
		}
	}
	defer q.slots.Release(1)
	began := time.Now()
	if deadline, ok := ctx.Deadline(); ok && contended && deadline.Sub(began) < time.Duration(q.took.Load())*3/2 {
		return context.DeadlineExceeded
	}
	if err := hash(); err != nil { // it may have failed before hashing
		return err
	}
	q.took.Store(int64(time.Since(began)))
	return nil
}
