package member

import (
	"cmp"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/autocompact"
	"sluice/stages/apply/mvcc"
)

// autoCompact builds the worker that compacts when the quota is near.
func (m *Member) autoCompact() func(context.Context) error {
	cfg := autocompact.Config{
		Retention: m.CompactRetention, Store: m.apply, Size: m.DBSize, Watched: m.watched, Compact: m.compactPhysically,
		Metrics:  autocompact.NewMetrics(m.cfg.Metrics.Registry()),
		Announce: func(recent bool) { m.board.Update(func(s *announce.Status) { s.CompactedEarly = recent }) },
		Role: func() (counts, leads bool) {
			return !m.apply.Tables().Members.IsLearner() && !m.fence.Fenced(), m.Leader() == m.env.ID
		},
	}
	if !m.cfg.CompactNearQuota {
		return off
	}
	return func(ctx context.Context) error { return autocompact.Run(ctx, m.env, cfg) }
}

func (m *Member) watched() (oldest int64) {
	for _, x := range m.net.Members().List() {
		if status, _ := m.board.Peer(x.ID); status.Watched > 0 {
			oldest = min(cmp.Or(oldest, status.Watched), status.Watched)
		}
	}
	return oldest
}

func (m *Member) compactPhysically(ctx context.Context, revision int64) error {
	request := &pb.CompactionRequest{Revision: revision, Physical: true}
	result, err := m.proposeOwn(ctx, &pb.InternalRaftRequest{Compaction: request})
	switch err = cmp.Or(err, result.Err); {
	case errors.Is(err, mvcc.ErrCompacted): // a client was quicker
		return nil
	case err != nil:
		return err
	}
	select {
	case <-result.Physical:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
