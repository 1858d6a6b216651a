package propose

import (
	"context"
	"errors"

	"sluice/mailbox"
	"sluice/stages/wire"
	"sluice/tracing"
)

// This file is the caller's side of a proposal. All of it runs on the caller's goroutine.

// register sends the loop a cell for a new request, then takes one of the CellsMax slots. The registration bypasses
// the lanes so that the deadline also covers the waits for a slot and for a lane. After a nil error the caller must
// call releaseSlot.
func (s *Stage) register(ctx context.Context, now, deadline int64) (*cell, error) {
	c := s.cellPool.Get().(*cell)
	c.id, c.started, c.deadline = s.ids.next(), now, deadline
	// No wake-up: the request's arrival in its lane causes one.
	err := s.callers.Sender(mailbox.Wait).Leave(ctx, callerMessage{kind: registered, cell: c})
	if err == nil {
		err = s.acquireSlot(ctx, c)
	}
	if err != nil {
		return nil, s.failed(s.outlook.Load().ended(stopped(err), s.cfg.Clock(), now, false))
	}
	return c, nil
}

// acquireSlot waits for a slot, in order of arrival. After an error c is no longer registered.
func (s *Stage) acquireSlot(ctx context.Context, c *cell) error {
	select {
	case s.slots <- struct{}{}:
		return nil
	default:
	}
	s.gates.slots.Add(1)
	defer s.gates.slots.Add(-1)
	select {
	case s.slots <- struct{}{}:
		return nil
	case <-c.done:
		if errors.Is(c.err, ErrStopped) {
			return ErrStopped
		}
		return ErrTimeout
	case <-ctx.Done():
		s.withdraw(ctx, c, ctx.Err())
		return ctx.Err()
	}
}

func (s *Stage) releaseSlot() { <-s.slots }

type awaitedKey struct{}

// AwaitOutcome marks the context of a request whose caller must know whether it took effect. The end of the context
// withdraws such a request only until it is given to raft. ErrCanceled then means that it has no effect.
func AwaitOutcome(ctx context.Context) context.Context {
	return context.WithValue(ctx, awaitedKey{}, true)
}

// withdraw asks the loop to fail c with cause, and returns a cell that holds the outcome. It waits for the loop even
// if ctx has ended, because only the loop knows whether the request was given to raft. The loop never blocks, so the
// wait is short, except under AwaitOutcome.
func (s *Stage) withdraw(ctx context.Context, c *cell, cause error) *cell {
	// If the mailbox is closed, the loop is about to fail every cell.
	_ = s.callers.Sender(mailbox.Wait).Send(context.WithoutCancel(ctx),
		callerMessage{kind: withdrawn, id: c.id, cause: cause, awaited: ctx.Value(awaitedKey{}) != nil})
	if !s.claimed.Load() {
		// Run has not started. It will read the withdrawal before it proposes anything, and it keeps c.
		return &cell{started: c.started, err: cause, done: make(chan struct{}, 1)}
	}
	<-c.done
	return c
}

// submit puts req into its lane and waits for the outcome of c. trip may be nil.
func (s *Stage) submit(ctx context.Context, c *cell, req request, lane Lane, trip *tracing.Trip) (wire.Result, error) {
	if err := s.enqueue(ctx, req, lane); errors.Is(err, mailbox.ErrClosed) {
		s.withdraw(ctx, c, ErrStopped)
		return wire.Result{}, s.failed(ErrStopped)
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		c = s.withdraw(ctx, c, ctx.Err())
	}
	return s.outcome(c, trip)
}

// outcome returns what the completed cell c holds, and recycles it. trip may be nil.
func (s *Stage) outcome(c *cell, trip *tracing.Trip) (wire.Result, error) {
	defer s.recycle(c)
	if trip != nil {
		trip.Taken, trip.Handed, trip.Depth = c.passage.taken, c.passage.handed, c.passage.depth
		trip.Term, trip.Index, trip.Done = c.result.Term, c.result.Index, s.cfg.Clock()
		trip.Work += c.result.Work
		if c.handed && c.err != nil {
			trip.Proposal = c.id // req.id would keep the entry alive during the wait
		}
	}
	if c.err != nil {
		return wire.Result{}, s.failed(s.outlook.Load().ended(c.err, s.cfg.Clock(), c.started, c.handed))
	}
	return c.result, nil
}

// enqueue puts req into its lane. If the lane is full it waits for room, and returns a context error once ctx has
// ended or the request has an outcome. The deadline therefore needs no timer.
func (s *Stage) enqueue(ctx context.Context, req request, lane Lane) error {
	err := s.lanes[lane].Sender(mailbox.Refuse).TrySend(req)
	if !errors.Is(err, mailbox.ErrFull) {
		return err
	}
	ctx, abort := context.WithCancel(ctx)
	defer abort()
	err = s.callers.Sender(mailbox.Wait).Send(ctx, callerMessage{kind: blocked, id: req.id, abort: abort})
	if err != nil {
		return err
	}
	return s.lanes[lane].Sender(mailbox.Wait).Send(ctx, req)
}

func (s *Stage) recycle(c *cell) {
	*c = cell{done: c.done}
	s.cellPool.Put(c)
}

func stopped(err error) error {
	if errors.Is(err, mailbox.ErrClosed) {
		return ErrStopped
	}
	return err
}

func (s *Stage) failed(err error) error {
	s.cfg.Metrics.Failed.Add(1)
	return err
}
