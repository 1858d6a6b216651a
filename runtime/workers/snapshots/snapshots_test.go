package snapshots

import (
	"context"
	"errors"
	"testing"

	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/runtime/workers/fence"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/backend"
	"sluice/tests/testkit/bubble"
)

// endlessCheck is a store whose check lasts beyond the start of a stop.
type endlessCheck struct{ stopping chan struct{} }

func (e endlessCheck) SnapshotForPeer(ctx context.Context) (*backend.SnapshotStream, error) {
	close(e.stopping)
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestOrderlyStopEndsTheCheckOfASnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		stopping := make(chan struct{})
		s := New(worker.Env{Log: zap.NewNop(), Stopping: stopping},
			Config{Store: endlessCheck{stopping}, Fence: new(fence.Fence)})
		s.Request()
		if err := s.Run(t.Context()); !errors.Is(err, mailbox.ErrClosed) {
			t.Errorf("got %v, want an orderly end", err)
		}
	})
}
