package probe

import (
	"context"
	"errors"
	"time"

	"sluice/bench/internal/members"
	"sluice/bench/process"
)

// AutoState makes a Sluice member without data found a cluster, join one, or replace the member at its address.
const AutoState = "--initial-cluster-state=auto"

// AwaitVoter returns once a member that already serves is no longer a learner. Only ctx limits the wait.
func AwaitVoter(ctx context.Context, d *process.Daemon) error {
	for {
		status, err := d.Status(ctx)
		if err == nil && !status.IsLearner {
			return nil
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-d.Exited():
			return members.ExitError(d)
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}
