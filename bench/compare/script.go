package compare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	goruntime "runtime"

	"sluice/bench/load/loop"
	"sluice/internal/sleep"
)

const (
	retryMax, attemptMax = time.Minute, 10 * time.Second
	retryPause           = 50 * time.Millisecond
)

// errCompleted is the cause of a script that has ended without a failure.
var errCompleted = errors.New("the script has completed")

// Script is a series of steps that works like a Go test: the first failure ends all its goroutines, and then its
// cleanups run. A benchmark can do nothing else with an error, so its steps return none.
//
// A script is also the context of its calls, and ends with its last step.
type Script struct {
	context.Context
	cancel   context.CancelCauseFunc
	running  sync.WaitGroup
	cleanups []func() error
}

// Play runs a script, and returns its first failure and those of its cleanups.
func Play(ctx context.Context, steps func(*Script)) error {
	s := &Script{}
	s.Context, s.cancel = context.WithCancelCause(ctx)
	s.Go(func() {
		steps(s)
		s.cancel(errCompleted)
	})
	s.running.Wait()
	err := context.Cause(s)
	if err == errCompleted {
		err = nil
	}
	for _, cleanup := range slices.Backward(s.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}

// Check fails the script and ends the calling goroutine, unless err is nil. That goroutine must be the script's own,
// one of Go, or a client of a loop. An error after the script's end is not reported.
func (s *Script) Check(err error) {
	if err != nil {
		s.cancel(err)
		goruntime.Goexit()
	}
}

// Require is like Check for a condition.
func (s *Script) Require(ok bool, format string, args ...any) {
	if !ok {
		s.Check(fmt.Errorf(format, args...))
	}
}

// Go runs steps in the background. They must return when the script ends, unless the caller waits for them.
func (s *Script) Go(steps func()) (wait func()) {
	done := make(chan struct{})
	s.running.Go(func() {
		defer close(done)
		steps()
	})
	return func() {
		<-done
		s.Check(context.Cause(s))
	}
}

// Parallel calls do for 0 to n-1, from the given number of workers.
func (s *Script) Parallel(workers, n int, do func(i int)) {
	s.Check(loop.Parallel(s, workers, n, func(_ context.Context, i int) error {
		do(i)
		return nil
	}))
}

// Cleanup adds a function that runs after all goroutines have ended, in reverse order. It is not safe for concurrent
// use.
func (s *Script) Cleanup(cleanup func() error) { s.cleanups = append(s.cleanups, cleanup) }

// CloseAtEnd closes a connection as soon as the script ends, which also ends the calls that wait on it.
func (s *Script) CloseAtEnd(conn io.Closer) {
	s.Go(func() {
		<-s.Done()
		_ = conn.Close() // nothing needs the connection any more
	})
}

// Sleep waits for d.
func (s *Script) Sleep(d time.Duration) { s.Check(sleep.OrError(s, d)) }

// Await asks done at intervals, and reports whether it has become true within the limit.
func (s *Script) Await(limit, interval time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); s.Sleep(interval) {
		if time.Since(began) >= limit {
			return false
		}
	}
	return true
}

// Retry calls try until it succeeds, for up to a minute.
func (s *Script) Retry(what string, try func(context.Context) error) {
	var err error
	succeeded := s.Await(retryMax, retryPause, func() bool {
		ctx, cancel := context.WithTimeout(s, attemptMax)
		defer cancel()
		err = try(ctx)
		return err == nil
	})
	s.Require(succeeded, "%s: %w", what, err)
}
