package ask

import (
	"context"
	"errors"
	"sync"
	"time"
)

// First returns what the first of n tries gives that succeeds, or the errors of all. They begin in order: each when
// another has failed, or when the one before has been silent for patience. A process that is frozen and a network that
// drops all neither answer nor refuse, and must not have all the time that ctx allows.
//
// The other tries are cancelled, and have ended when it returns.
func First[T any](
	ctx context.Context, n int, patience time.Duration, try func(ctx context.Context, i int) (T, error),
) (none T, err error) {
	switch n {
	case 0:
		return none, errors.New("no peer URL to query")
	case 1:
		return try(ctx, 0)
	}
	type outcome struct {
		answer T
		err    error
	}
	var trying sync.WaitGroup
	defer trying.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes := make(chan outcome, n)
	var failed []error
	for i := 0; len(failed) < n; i++ {
		if i < n {
			trying.Go(func() {
				answer, err := try(ctx, i)
				outcomes <- outcome{answer, err}
			})
		}
		select {
		case o := <-outcomes:
			if o.err == nil {
				return o.answer, nil
			}
			failed = append(failed, o.err)
		case <-time.After(patience):
		}
	}
	return none, errors.Join(failed...)
}
