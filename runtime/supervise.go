package runtime

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"sync"
	"time"

	"sluice/mailbox"
	"sluice/stages/apply/backend"
)

// StageError says which stage ended the member, and why.
type StageError struct {
	Stage string
	Err   error  // what its Run returned, or the value of its panic
	Stack []byte // of the panic; nil otherwise
}

func (e *StageError) Error() string {
	if e.Stack != nil {
		return fmt.Sprintf("stage %s: panic: %v\n%s", e.Stage, e.Err, e.Stack)
	}
	return fmt.Sprintf("stage %s: %v", e.Stage, e.Err)
}

func (e *StageError) Unwrap() error { return e.Err }

// Supervisor runs the loops of one member. The first that ends with an error fails the member: its
// context is cancelled with that error as the cause.
type Supervisor struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	loops  sync.WaitGroup
	db     *backend.Backend // the database that the loops read, if any

	mu    sync.Mutex // guards ended: written by every loop's end
	ended map[string]chan struct{}
}

// NewSupervisor returns a supervisor without loops. db may be nil.
func NewSupervisor(ctx context.Context, db *backend.Backend) *Supervisor {
	ctx, cancel := context.WithCancelCause(ctx)
	return &Supervisor{ctx: ctx, cancel: cancel, db: db, ended: map[string]chan struct{}{}}
}

// Context ends when a loop has failed, or with Cancel.
func (s *Supervisor) Context() context.Context { return s.ctx }

// Cancel ends the context of all loops.
func (s *Supervisor) Cancel(cause error) { s.cancel(cause) }

// Wait returns when all loops have ended.
func (s *Supervisor) Wait() { s.loops.Wait() }

// Run starts one named loop on a goroutine that carries the name as a pprof label.
func (s *Supervisor) Run(name string, loop func(context.Context) error) {
	ended := make(chan struct{})
	s.mu.Lock()
	s.ended[name] = ended
	s.mu.Unlock()
	s.loops.Go(func() {
		defer close(ended)
		pprof.Do(s.ctx, pprof.Labels("stage", name), func(ctx context.Context) {
			if err := guarded(ctx, name, s.reading(loop)); err != nil {
				s.cancel(err)
			}
		})
	})
}

// reading makes loop end with an error, not a panic or a memory fault, when it reads a damaged database.
func (s *Supervisor) reading(loop func(context.Context) error) func(context.Context) error {
	if s.db == nil {
		return loop
	}
	return func(ctx context.Context) error {
		return s.db.Guard(func() error { return loop(ctx) })
	}
}

// guarded runs loop and turns its end into a *StageError, nil for the orderly ends: a closed mailbox, or a
// member that is already stopping.
func guarded(ctx context.Context, name string, loop func(context.Context) error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			failure, ok := v.(error)
			if !ok {
				failure = fmt.Errorf("%v", v)
			}
			err = &StageError{Stage: name, Err: failure, Stack: debug.Stack()}
		}
	}()
	err = loop(ctx)
	if err == nil || errors.Is(err, mailbox.ErrClosed) || ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil
	}
	var writer *backend.FailedError
	if errors.As(err, &writer) { // who waits for the writer may learn of its failure before its own loop ends
		return &StageError{Stage: "backend", Err: writer.Err}
	}
	return &StageError{Stage: name, Err: err}
}

// Await returns when the named loop has ended or ctx ends.
func (s *Supervisor) Await(ctx context.Context, name string) error {
	s.mu.Lock()
	ended := s.ended[name]
	s.mu.Unlock()
	if ended == nil {
		return nil
	}
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return &StageError{Stage: name, Err: fmt.Errorf("drain: %w", ctx.Err())}
	}
}

// Settle waits at most patience until every loop but the named one has ended, and returns those that have
// not, in alphabetical order.
func (s *Supervisor) Settle(patience time.Duration, but string) (stuck []string) {
	deadline := time.NewTimer(patience)
	defer deadline.Stop()
	s.mu.Lock()
	ends := maps.Clone(s.ended)
	s.mu.Unlock()
	delete(ends, but)
	late := false
	for _, name := range slices.Sorted(maps.Keys(ends)) {
		if !late {
			select {
			case <-ends[name]:
				continue
			case <-deadline.C:
				late = true
			}
		}
		select {
		case <-ends[name]:
		default:
			stuck = append(stuck, name)
		}
	}
	return stuck
}

// Err is why the member failed, nil while it has not.
func (s *Supervisor) Err() error {
	if s.db != nil && s.db.Damage() != nil { // the root cause, whichever loop ended first
		return &StageError{Stage: "backend", Err: s.db.Damage()}
	}
	var stage *StageError
	if errors.As(context.Cause(s.ctx), &stage) {
		return stage
	}
	return nil
}
