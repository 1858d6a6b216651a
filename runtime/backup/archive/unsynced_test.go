package archive

import (
	"context"
	"testing"
	"time"
)

// awaitStored is the rig's Config.AwaitStored.
func (r *rig) awaitStored(ctx context.Context, index uint64) error {
	for r.isUnsynced(index) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil
}

func (r *rig) isUnsynced(index uint64) bool {
	first := r.unsynced.Load()
	return first != 0 && index >= first
}

func TestEntriesThatAreAppliedBeforeTheirSyncLeaveNoGap(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		r.write(2)
		r.unsynced.Store(r.applied.Load() + 1)
		r.write(3)
		if s := r.status(); s.Lag == 0 {
			t.Errorf("the archive claims entries that are not in the WAL: %+v", s)
		}
		r.unsynced.Store(0)
		settle()
		settle()
		r.sound(1)
	})
}
