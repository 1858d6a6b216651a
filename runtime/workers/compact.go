package workers

import (
	"cmp"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/autocompact"
	"sluice/stages/apply/mvcc"
)

// AutoCompact builds the worker that compacts when the quota is near.
func (w *Set) AutoCompact() func(context.Context) error {
	s := &w.stages
	cfg := autocompact.Config{
		Retention: w.cfg.CompactRetention, Store: s.Store, Size: s.Member.DBSize, Watched: w.watched, Compact: w.compact,
		Metrics:  autocompact.NewMetrics(w.cfg.Metrics.Registry()),
		Announce: func(recent bool) { w.Board.Update(func(s *announce.Status) { s.CompactedEarly = recent }) },
		Role: func() (counts, leads bool) {
			return !s.Store.Tables().Members.IsLearner() && !w.Fence.Fenced(), s.Member.Leader() == w.env.ID
		},
	}
	if !w.cfg.CompactNearQuota {
		return off
	}
	return func(ctx context.Context) error { return autocompact.Run(ctx, w.env, cfg) }
}

func (w *Set) watched() (oldest int64) {
	for _, m := range w.cfg.Network.Members().List() {
		if status, _ := w.Board.Peer(m.ID); status.Watched > 0 {
			oldest = min(cmp.Or(oldest, status.Watched), status.Watched)
		}
	}
	return oldest
}

func (w *Set) compact(ctx context.Context, revision int64) error {
	request := &pb.CompactionRequest{Revision: revision, Physical: true}
	result, err := w.stages.Propose(ctx, &pb.InternalRaftRequest{Compaction: request})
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
