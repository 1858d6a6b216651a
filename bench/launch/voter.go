package launch

import (
	"context"
	"time"

	"sluice/bench/process"
)

// AutoState makes a Sluice member without data found a cluster, join one, or replace the member at its address.
const AutoState = "--initial-cluster-state=auto"

// AwaitVoter returns once a member that already serves is no longer a learner. Only ctx limits the wait.
func AwaitVoter(ctx context.Context, d *process.Daemon) error {
	return poll(ctx, d, 5*time.Millisecond, func() (bool, error) {
		status, err := d.Status(ctx)
		return err == nil && !status.IsLearner, err
	})
}
