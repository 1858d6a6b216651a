// Package release keeps admission control from refusing the requests that free something: a lock, a lease or history.
//
// Such a request uses propose's system lane, where the limits on pending writes and the admission shares do not apply,
// and waits where that lane would refuse it. To keep floods bounded, this holds only for a request whose target
// exists, and for one request per target at a time. Other requests are admitted like any write.
package release

import (
	"context"
	"errors"
	"sync"
	"time"

	"sluice/internal/sleep"
	"sluice/stages/propose"
)

// retryMin and retryMax bound the pause between two attempts.
const retryMin, retryMax = 10 * time.Millisecond, 500 * time.Millisecond

// Probe reports whether the caller may release a target that exists. Unless linearizable is set, it must be cheap, and
// may go by outdated local state.
type Probe func(linearizable bool) bool

// Exists is the Probe of a target that is known to exist.
func Exists(bool) bool { return true }

// Attempt proposes the request once.
type Attempt func(propose.Lane) error

// Gate admits the releases of one member. It is safe for concurrent use.
type Gate struct {
	// Timeout is how long a refused request is retried. It is short, because the target may pass to a new owner who
	// does not expect a late release.
	Timeout time.Duration

	inFlight sync.Map // of target names
}

// Do proposes a client's request to release target.
func (g *Gate) Do(ctx context.Context, target string, exists Probe, attempt Attempt) error {
	if !exists(false) {
		if err := attempt(propose.Client); !Refused(err) || !exists(true) {
			return err
		}
	}
	if _, duplicate := g.inFlight.LoadOrStore(target, struct{}{}); duplicate {
		return attempt(propose.Client)
	}
	defer g.inFlight.Delete(target)
	return g.insist(ctx, attempt)
}

// insist proposes in the system lane, and retries while the request is refused. It returns the last refusal after
// Timeout. The caller must bound the number of concurrent calls.
func (g *Gate) insist(ctx context.Context, attempt Attempt) error {
	deadline := time.Now().Add(g.Timeout)
	for pause := retryMin; ; pause = min(2*pause, retryMax) {
		err := attempt(propose.System)
		if !Refused(err) || time.Until(deadline) < pause {
			return err
		}
		if !sleep.For(ctx, pause) {
			return ctx.Err()
		}
	}
}

// Refused reports whether err is a refusal because of load. Such a request had no effect.
func Refused(err error) bool { return errors.Is(err, propose.ErrTooManyRequests) }
