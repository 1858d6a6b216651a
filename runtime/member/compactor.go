package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"sluice/runtime/workers/compactor"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/mvcc"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// runCompactor compacts the history for --auto-compaction-retention, from when the member is ready until it stops. A
// new retention starts it again.
func (m *Member) runCompactor(ctx context.Context) error {
	if m.cfg.CompactNearQuota {
		return nil
	}
	for err := worker.Await(ctx, m.env, m.ready); ; {
		if err != nil {
			return err
		}
		period, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		if retention := m.CompactRetention(); retention > 0 {
			running.Go(func() {
				compactor.Run(period, compactor.Config{
					Mode: m.cfg.CompactMode, Retention: retention, Revision: m.Revision, Compact: m.compact,
					Leading: func() bool { return m.Leader() == m.MemberID() }, Logger: m.log,
				})
			})
		}
		err = worker.Await(ctx, m.env, m.retained.changed)
		cancel()
		running.Wait()
	}
}

// compact proposes a compaction in the system lane, where a flood of writes cannot keep it out. A revision that is
// already compacted is not an error.
func (m *Member) compact(ctx context.Context, revision int64) error {
	result, err := m.Propose(ctx, &wire.Request{Compaction: &wire.CompactionRequest{Revision: revision}}, propose.System)
	if err = cmp.Or(err, result.Err); err == nil || errors.Is(err, mvcc.ErrCompacted) {
		return nil
	}
	return fmt.Errorf("compact up to revision %d: %w", revision, err)
}
