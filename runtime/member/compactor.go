package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"sluice/runtime/workers/compactor"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/mvcc"
	"sluice/stages/propose"
	"sluice/stages/wire"
)

// runCompactor compacts the history for --auto-compaction-retention, from when the member is ready until it stops.
func (m *Member) runCompactor(ctx context.Context) error {
	if m.cfg.CompactRetention <= 0 || m.cfg.CompactNearQuota {
		return nil
	}
	ctx, cancel := worker.UntilStop(ctx, m.env)
	defer cancel()
	select {
	case <-m.ready:
		compactor.Run(ctx, compactor.Config{
			Mode: m.cfg.CompactMode, Retention: m.cfg.CompactRetention, Revision: m.Revision, Compact: m.compact,
			Leading: func() bool { return m.Leader() == m.MemberID() }, Logger: m.log,
		})
	case <-ctx.Done():
	}
	return nil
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
