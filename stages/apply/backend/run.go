package backend

import (
	"context"
	"errors"
	"fmt"
	"runtime/pprof"
	"sync"
	"time"

	"sluice/internal/periodic"
	"sluice/mailbox"
)

// message is what the writer receives.
type message interface{ isMessage() }

type (
	sealed  struct{ buffer *buffer }    // from apply
	barrier struct{ done chan<- error } // everything sealed before it is durable when done is answered
	pin     struct{ *pinned }           // asks for the read transaction of the last commit
	round   struct {                    // from the defragmentation: asks for the next state to copy from
		first bool
		reply chan<- roundReply
	}
	finish struct { // the copy is complete up to the last round's state
		copy *copier
		done chan<- error
	}
	abandon struct{} // the defragmentation has ended without finish
	install struct { // the file at path replaces the database
		path  string
		index uint64 // as of which it must be
		done  chan<- error
	}
)

func (barrier) isMessage() {}
func (pin) isMessage()     {}
func (round) isMessage()   {}
func (finish) isMessage()  {}
func (abandon) isMessage() {}
func (install) isMessage() {}

// Run is the writer's loop. It ends with ErrClosed after Close, and with any other error when a commit has
// failed: then nothing more is written, and the member must stop.
func (b *Backend) Run(ctx context.Context) error {
	b.mu.Lock()
	again := b.started
	b.started = true
	b.mu.Unlock()
	if again {
		return mailbox.ErrClosed
	}
	var workers sync.WaitGroup
	workers.Go(func() { pprof.Do(ctx, pprof.Labels("stage", "backend-defrag"), b.defragmenter) })
	workers.Go(b.fileCloser)
	err := errors.New("the database writer panicked")
	defer func() { // also after a panic, or Close would wait for ever
		b.stop(err)
		workers.Wait()
		b.discards.Wait()
	}()
	err = b.Guard(func() error { return b.loop(ctx) })
	return err
}

func (b *Backend) loop(ctx context.Context) error {
	interval := b.batchInterval.Load()
	tick := periodic.NewTicker(time.Duration(interval))
	defer tick.Stop()
	waited := 0
	b.file.preloaded.release(0) // the index is loaded
	in, seals := b.in.Receiver(), b.seals.Receiver()
	for {
		select {
		case <-seals.Ready():
			if err := b.Step(ctx); err != nil {
				return err
			}
		case <-in.Ready():
			if err := b.Step(ctx); err != nil {
				return err
			}
		case <-tick.C:
			if now := b.batchInterval.Load(); now != interval {
				interval = now
				tick.Reset(time.Duration(interval))
			}
			trickle := b.active.Swap(false) && !b.many.Load()
			if waited++; b.cfg.DeferFew && interval == int64(batchInterval) && waited < fewTicks && trickle {
				continue
			}
			waited = 0
			b.Tick()
			b.file.preloaded.release(preloadTime)
		case <-b.monitor.found:
			return b.Damage()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// flushSealed commits the sealed buffers that wait, together. It comes before every request, so that a
// request finds in the file what was sealed before it was sent.
func (b *Backend) flushSealed(ctx context.Context) error {
	set, err := b.seals.Receiver().TryReceive(b.taken)
	if err != nil && !errors.Is(err, mailbox.ErrClosed) {
		return err
	}
	b.taken = set // a simulator's Log fails instead of waiting, and the simulator calls again
	if err := b.awaitLog(ctx, set); err != nil {
		return err
	}
	b.taken = nil
	return b.flush(ctx, set)
}

func (b *Backend) handle(m message) error {
	switch m := m.(type) {
	case barrier:
		m.done <- nil
	case pin:
		m.deliver(b.newest())
	case round:
		m.reply <- b.nextRound(m.first)
	case finish:
		return b.finish(m)
	case abandon:
		b.endCopying()
	case install:
		return b.install(m)
	case storeFreelist:
		return b.storeFreelist(m)
	default:
		panic(fmt.Sprintf("backend: unknown message %T", m))
	}
	return nil
}

// newest returns the last commit's read transaction with a hold for the receiver.
func (b *Backend) newest() *base {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.base.retain()
}

// stop records why Run ends. Readers that were promised a transaction get one of the last state that was
// committed: with the buffers above it they still see what they should.
func (b *Backend) stop(err error) {
	b.in.Close()
	b.seals.Close()
	b.mu.Lock()
	b.flushing = false
	if b.base.txn.Load() == nil {
		t := &txn{err: err}
		if !b.file.failed.Load() {
			var beginErr error
			if t, beginErr = b.file.begin(b.flushedIndex, b.flushedTerm); beginErr != nil {
				t = &txn{err: errors.Join(err, beginErr)}
			}
		}
		b.base.fill(t)
	}
	b.err = err
	if !errors.Is(err, mailbox.ErrClosed) {
		b.err = &FailedError{err}
	}
	b.mu.Unlock()
	close(b.ended)
}

// FailedError is what callers get when the writer has ended with Err: the fault is the writer's, not theirs.
type FailedError struct{ Err error }

func (e *FailedError) Error() string { return e.Err.Error() }

// Unwrap returns what Run has returned.
func (e *FailedError) Unwrap() error { return e.Err }
